// SPDX-License-Identifier: GPL-2.0-or-later
const CHECK_MS = 500;

/** Calls `end` once after the parent process has ended, unless disposed before. Never on Windows. */
export function whenOrphaned(end: () => void): Disposable {
  const parent = Deno.ppid;
  const timer = setInterval(() => {
    if (Deno.ppid === parent) return;
    clearInterval(timer);
    end();
  }, CHECK_MS);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}
