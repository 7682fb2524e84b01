// Checks all JavaScript and CSS that reaches a browser against supported.json, including vendored and lint-exempt files.

import cssPlugin from "@eslint/css";
import css from "./css.mjs";
import javascript from "./javascript.mjs";

/** Blanks the comments of a script that is a template, keeping its line numbers. @type {import("eslint").Linter.Processor} */
const template = {
  preprocess: (text) => [text.replace(/\{#[^]*?#\}/g, (comment) => comment.replace(/./g, " "))],
  postprocess: (messages) => messages.flat(),
};

const plugins = { css: cssPlugin, browsers: { rules: { css, javascript } } };

export default [
  { files: ["**/*.js"], plugins, languageOptions: { ecmaVersion: 2022 }, rules: { "browsers/javascript": "error" } },
  { files: ["web/templates/*.js"], processor: template },
  { files: ["**/*.css"], plugins, language: "css/css", languageOptions: { tolerant: true }, rules: { "browsers/css": "error" } },
];
