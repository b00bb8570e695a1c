// The HTTP client for a cluster's control interface. It connects directly, without a proxy.
"use strict";

const http = require("node:http");
const { text } = require("node:stream/consumers");
const { ControlError, OttlaError } = require("./errors.js");

class Control {
  #url;
  #timeoutMs;
  // The global agent can be configured to use the environment's proxy.
  #agent = new http.Agent();

  /**
   * @param {string} url
   * @param {number} timeoutMs
   */
  constructor(url, timeoutMs) {
    this.#url = url;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Sends a request, and returns the decoded response.
   *
   * @param {string} method
   * @param {string} path
   * @param {object} [body]
   * @returns {Promise<any>}
   */
  async request(method, path, body) {
    const { status, content } = await this.#send(method, path, body).catch((cause) => {
      const hint = "hint: check that the cluster is still running";
      throw new OttlaError(`${method} ${path} failed: ${cause.message}\n${hint}`, { cause });
    });
    if (status !== 200) {
      throw new ControlError(`${method} ${path} failed with status ${status}: ${errorMessage(content)}`, status);
    }
    return JSON.parse(content);
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {object} [body]
   */
  async #send(method, path, body) {
    const options = {
      method,
      agent: this.#agent,
      headers: { "Content-Type": "application/json" },
      signal: AbortSignal.timeout(this.#timeoutMs),
    };
    /** @type {http.IncomingMessage} */
    const response = await new Promise((resolve, reject) => {
      http.request(new URL(path, this.#url), options, resolve).on("error", reject).end(JSON.stringify(body));
    });
    return { status: response.statusCode ?? 0, content: await text(response) };
  }
}

/** @param {string} content */
function errorMessage(content) {
  try {
    return JSON.parse(content).error ?? content;
  } catch {
    return content;
  }
}

module.exports = { Control };
