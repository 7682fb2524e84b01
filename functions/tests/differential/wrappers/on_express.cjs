// Serves function/handler.js with Express, following the conventions of `node22`.
// Usage: on_express.cjs PORT, in the folder that contains `function`.
"use strict";

// The type checker runs without the types of Node.js and Express.
const { process } = /** @type {any} */ (globalThis);
const load = /** @type {(name: string) => any} */ (process.mainModule.require.bind(process.mainModule));
const express = load("express");
const handler = load(`${process.cwd()}/function/handler`);

/** @typedef {(error?: any, result?: any) => void} Callback */

/**
 * Creates a handler's second argument.
 * @param {Callback} finish
 */
function newContext(finish) {
  return {
    statusCode: 200,
    headerValues: {},
    /** @param {number} [code] */
    status(code) {
      return code ? Object.assign(this, { statusCode: code }) : this.statusCode;
    },
    /** @param {object} [values] */
    headers(values) {
      return values ? Object.assign(this, { headerValues: values }) : this.headerValues;
    },
    /** @param {unknown} result */
    succeed(result) {
      finish(undefined, result);
    },
    /** @param {unknown} error */
    fail(error) {
      if (this.statusCode === 200) this.statusCode = 500;
      finish(error);
    },
  };
}

/**
 * Calls the handler. The first result is sent, whether it is returned or passed to a callback.
 * @param {any} request
 * @param {any} response
 */
function call(request, response) {
  /** @type {Callback} */
  const finish = (error, result) => {
    if (response.headersSent) return;
    if (error) return void response.status(context.statusCode).send(String(error));
    const isPlain = [Array, Object].includes(result?.constructor);
    response.set(context.headerValues).status(context.statusCode);
    response.send(isPlain ? JSON.stringify(result) : result);
  };
  const context = newContext(finish);
  const { body, headers, method, query, path } = request;
  const returned = handler({ body, headers, method, query, path }, context, finish);
  return Promise.resolve(returned).then(context.succeed).catch(finish);
}

/** @type {(request: any, response: any, next: () => void) => void} */
const assumeText = (request, _, next) => {
  request.headers["content-type"] ||= "text/plain";
  next();
};

/**
 * Marks the responses that Express generates for unhandled errors. Express recognises it by its four parameters.
 * @type {(error: any, request: any, response: any, next: (error: any) => void) => void}
 */
const errorPage = (error, _, response, next) =>
  response.headersSent ? next(error) : response.writeHead(error.status ?? 500, { "x-error-page": "1" }).end();

const parsers =
  process.env.RAW_BODY === "true"
    ? [express.raw({ type: "*/*" })]
    : [express.text({ type: "text/*" }), express.json(), express.urlencoded({ extended: true })];
express().disable("x-powered-by").use(assumeText, parsers, call, errorPage).listen(Number(process.argv[2]), "127.0.0.1");
