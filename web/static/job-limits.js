// The forms for the limits that apply to all jobs, and to all runs in the console.

import { $ } from "./dom.js";
import { get, send } from "./api.js";
import { loads, saves } from "./setting.js";

for (const [id, path] of [["jobs", "/api/v1/job-limits"], ["runs", "/api/v1/run-limits"]]) {
  const form = /** @type {HTMLFormElement} */ ($(`${id}-form`));
  const fields = [...form.querySelectorAll("input")];

  saves(form, () => send("PUT", path, Object.fromEntries(fields.map((field) => [field.name, field.valueAsNumber]))));
  loads($(id), async () => {
    const limits = await get(path);
    for (const field of fields) field.value = limits[field.name];
  });
}
