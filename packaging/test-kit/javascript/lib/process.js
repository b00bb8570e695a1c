// The `ottla test-cluster` child process.
//
// The process exits and removes its data when its standard input closes. This module holds the only
// write end of that pipe, so the cluster also stops when the test process is killed.
"use strict";

const { spawn } = require("node:child_process");
const { createInterface } = require("node:readline");
// These references keep the real timers when a test mocks them later.
const { clearTimeout, setTimeout } = require("node:timers");
const { findBinary } = require("./binary.js");
const { OttlaError } = require("./errors.js");

/** @import { Socket } from "node:net" */

const LOG_LINES_MAX = 50;
const TIMED_OUT = Symbol("timed out");

class ClusterProcess {
  #child;
  #timeoutMs;
  /** @type {string[]} */
  #log = [];
  /** @type {Promise<Error | undefined>} Resolves on exit, with an error unless the exit was clean. */
  #exited;
  /** @type {Promise<void> | undefined} */
  #stopped;

  /**
   * @param {string[]} args
   * @param {number} timeoutMs
   */
  constructor(args, timeoutMs) {
    const binary = findBinary();
    this.#timeoutMs = timeoutMs;
    this.#child = spawn(binary, ["test-cluster", ...args]);
    this.#exited = new Promise((resolve) => {
      this.#child.on("error", (cause) => {
        const hint = "hint: set OTTLA_BINARY to the path of an Ottla binary";
        resolve(new OttlaError(`cannot run ${binary}: ${cause.message}\n${hint}`, { cause }));
      });
      this.#child.on("close", (status, signal) => {
        resolve(status === 0 ? undefined : this.#error(`failed with ${signal ?? `exit status ${status}`}`));
      });
    });
    createInterface(this.#child.stderr).on("line", (line) => {
      process.stderr.write(`${line}\n`);
      this.#log = [...this.#log, line].slice(-LOG_LINES_MAX);
    });
  }

  /**
   * Returns the first line of standard output, which is empty if the process exited without one.
   *
   * @returns {Promise<string>}
   */
  async waitUntilReady() {
    /** @type {Promise<string>} */
    const firstLine = new Promise((resolve) => createInterface(this.#child.stdout).once("line", resolve));
    const outcome = await this.#withTimeout(Promise.race([firstLine, this.#exited]));
    if (outcome === TIMED_OUT) {
      // The timeout is the cause, so it takes precedence over a failure to stop.
      await Promise.allSettled([this.stop()]);
      throw this.#error(`did not start within ${this.#timeoutMs} ms`);
    }
    if (outcome instanceof Error) {
      throw outcome;
    }
    return outcome ?? "";
  }

  /** Stops the process, and rejects unless it exits cleanly. */
  stop() {
    this.#stopped ??= this.#closeInputAndWait();
    return this.#stopped;
  }

  async #closeInputAndWait() {
    this.#child.stdin.destroy();
    const outcome = await this.#withTimeout(this.#exited);
    if (outcome === TIMED_OUT) {
      this.#child.kill("SIGKILL");
      await this.#withTimeout(this.#exited);
      throw this.#error(`did not stop within ${this.#timeoutMs} ms`);
    }
    if (outcome) {
      throw outcome;
    }
  }

  /**
   * @template T
   * @param {Promise<T>} promise
   * @returns {Promise<T | typeof TIMED_OUT>}
   */
  async #withTimeout(promise) {
    // The process keeps Node.js running only during a wait, so a test that forgets to stop it can exit.
    const { stdin, stdout, stderr } = this.#child;
    const handles = [this.#child, .../** @type {Socket[]} */ ([stdin, stdout, stderr])];
    handles.forEach((handle) => handle.ref());
    /** @type {NodeJS.Timeout | undefined} */
    let timer;
    /** @type {Promise<typeof TIMED_OUT>} */
    const timeout = new Promise((resolve) => {
      timer = setTimeout(() => resolve(TIMED_OUT), this.#timeoutMs);
    });
    try {
      return await Promise.race([promise, timeout]);
    } finally {
      clearTimeout(timer);
      handles.forEach((handle) => handle.unref());
    }
  }

  /** @param {string} problem */
  #error(problem) {
    return new OttlaError([`ottla test-cluster ${problem}`, ...this.#log].join("\n"));
  }
}

module.exports = { ClusterProcess };
