// Paint a picture

// SVG describes a picture as a list of shapes.
console.log(`<svg xmlns="http://www.w3.org/2000/svg" width="300" height="200">
  <rect width="300" height="200" fill="skyblue"/>
  <circle cx="240" cy="50" r="30" fill="gold"/>
  <rect y="150" width="300" height="50" fill="green"/>
</svg>`);
