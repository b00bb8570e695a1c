// Processes, addresses, logs and waiting for the JavaScript suites, using only the standard library.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

/** @import { ChildProcess } from "node:child_process" */

const BINARY = process.env.OTTLA_BINARY ?? assert.fail("OTTLA_BINARY is not set");
const TIMEOUT_MS = 120_000;

export const folder = mkdtempSync(join(tmpdir(), "ottla-javascript-"));
/** A loopback address that is unique to this process, so that its servers can use fixed ports. */
export const host = `127.${(process.pid >> 8) % 255 + 1}.${process.pid % 256}.${(process.pid >> 16) + 100}`;

/** @type {ChildProcess[]} */
const children = [];
/** @param {ChildProcess} child */
const isRunning = (child) => child.exitCode === null && !child.signalCode;

/**
 * Returns the first truthy result of `probe`, retrying after errors.
 * @type {<T>(what: string, probe: () => T | Promise<T>) => Promise<T>}
 */
export async function until(what, probe) {
  const deadline = Date.now() + TIMEOUT_MS;
  for (let failure; ; await pause(100)) {
    try {
      const found = await probe();
      if (found) return found;
    } catch (error) {
      failure = error;
    }
    if (Date.now() > deadline) throw new Error(`timed out waiting for: ${what}`, { cause: failure });
  }
}

/**
 * Writes a properties file and returns its path.
 * @type {(name: string, settings: Record<string, unknown>) => string}
 */
export function properties(name, settings) {
  const path = join(folder, `${name}.properties`);
  writeFileSync(path, Object.entries(settings).map(([key, value]) => `${key}=${value}\n`).join(""));
  return path;
}

/**
 * Starts a server and waits until it responds at `url` or, without a URL, prints its first line.
 * @type {(args: string[], url?: string) => Promise<ChildProcess & { firstLine: string }>}
 */
export async function start(args, url) {
  const logs = ["out", "err"].map((stream) => join(folder, `${children.length}-${args[0]}.${stream}`));
  const child = spawn(BINARY, args, { cwd: folder, stdio: ["pipe", ...logs.map((log) => openSync(log, "w"))] });
  children.push(child);
  const firstLine = () => readFileSync(logs[0], "utf8").match(/.*\n/)?.[0] ?? "";
  try {
    await until(url ?? "the first line", async () => !isRunning(child) || (url ? (await fetch(url)).ok : firstLine()));
    assert.ok(isRunning(child), "the server exited");
  } catch (cause) {
    child.kill("SIGKILL");
    throw new Error(logs.map((log) => readFileSync(log, "utf8")).join(""), { cause });
  }
  return Object.assign(child, { firstLine: firstLine() });
}

/**
 * Runs a tool and returns its standard output.
 * @param {string[]} args
 */
export function ottla(args, input = "") {
  return execFileSync(BINARY, args, { cwd: folder, input, encoding: "utf8", stdio: "pipe" });
}

/**
 * Stops each running server, waits for its exit, and deletes the temporary directory.
 * @param {(child: ChildProcess) => unknown} stop
 */
export async function stopAll(stop = (child) => child.kill("SIGKILL")) {
  await Promise.all(children.filter(isRunning).map((child) => {
    stop(child);
    return once(child, "exit");
  }));
  rmSync(folder, { recursive: true });
}
