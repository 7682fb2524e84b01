// Draw a chart

const pets = { Cats: 7, Dogs: 9, Rabbits: 3 };

// SVG describes a picture as a list of shapes.
console.log('<svg xmlns="http://www.w3.org/2000/svg" width="300" height="130" style="background: white">');
let y = 10;
for (const [pet, count] of Object.entries(pets)) {
  console.log(`<text x="10" y="${y + 20}">${pet}</text>`);
  console.log(`<rect x="80" y="${y}" width="${count * 20}" height="30" fill="teal"/>`);
  y += 40;
}
console.log("</svg>");
