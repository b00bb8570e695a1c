// Programs of Ottla for the walk, on a loopback address of their own and in a temporary folder.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

const BINARY = process.env.OTTLA_BINARY;
const PATIENCE_MS = 120_000;

export const folder = mkdtempSync(join(tmpdir(), "ottla-console-"));
export const host = `127.${(process.pid >> 8) % 255 + 1}.${process.pid % 256}.${(process.pid >> 16) + 100}`;

const children = [];

// Returns the first result of `look` that is true.
export async function until(what, look) {
  const deadline = Date.now() + PATIENCE_MS;
  for (let failure; ; await pause(100)) {
    try {
      const found = await look();
      if (found) return found;
    } catch (error) {
      failure = error;
    }
    if (Date.now() > deadline) throw new Error(`waited in vain: ${what}`, { cause: failure });
  }
}

// Writes settings into a file, and returns its path.
export function properties(name, settings) {
  const path = join(folder, `${name}.properties`);
  writeFileSync(path, Object.entries(settings).map(([key, value]) => `${key}=${value}\n`).join(""));
  return path;
}

// Starts a server, waits until it responds at this URL, and returns its process.
export async function start(words, url) {
  const path = join(folder, `${children.length}-${words[0]}.log`);
  const log = openSync(path, "w");
  const child = spawn(BINARY, words, { cwd: folder, stdio: ["ignore", log, log] });
  children.push(child);
  await until(url, async () => (await fetch(url)).ok).catch((error) => {
    throw new Error(readFileSync(path, "utf8"), { cause: error });
  });
  return child;
}

// Runs a tool, and returns what it prints.
export function ottla(words, input = "") {
  return execFileSync(BINARY, words, { cwd: folder, input, encoding: "utf8", stdio: "pipe" });
}

export async function stopAll() {
  for (const child of children.filter(({ exitCode, signalCode }) => exitCode === null && !signalCode)) {
    child.kill("SIGKILL");
    await once(child, "exit");
  }
  rmSync(folder, { recursive: true });
}
