// The form for the limits that apply to all jobs.

import { $ } from "./dom.js";
import { get, send } from "./api.js";
import { loads, saves } from "./setting.js";

const PATH = "/api/v1/job-limits";
const form = /** @type {HTMLFormElement} */ ($("jobs-form"));
const fields = [...form.querySelectorAll("input")];

saves(form, () => send("PUT", PATH, Object.fromEntries(fields.map((field) => [field.name, field.valueAsNumber]))));
loads($("jobs"), async () => {
  const limits = await get(PATH);
  for (const field of fields) field.value = limits[field.name];
});
