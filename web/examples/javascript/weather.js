// Weather from JSON

// A sample response from a weather service, so that this example works offline.
const SAMPLE = '{"current_weather": {"temperature": 17.5, "windspeed": 11.2}}';

module.exports = async (event, context) => {
  const response = JSON.parse(SAMPLE);
  // To get the real weather in Berlin, replace the line above with these two:
  //   const reply = await fetch("https://api.open-meteo.com/v1/forecast?latitude=52.5&longitude=13.4&current_weather=true");
  //   const response = await reply.json();
  const degrees = response.current_weather.temperature;
  const advice = degrees < 15 ? "Take a coat." : "You don't need a coat.";
  return context.status(200).succeed(`It is ${degrees} °C. ${advice}`);
};
