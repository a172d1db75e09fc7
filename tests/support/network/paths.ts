// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";

interface Namespaces {
  /** Runs a script in a network namespace, and returns its trimmed output. */
  in(namespace: string, script: string): Promise<string>;
}

/** Checks paths such as "g2 10.77.0.3 80", or without a port by ping. A leading "!" means closed. */
export async function paths(hosts: Namespaces, ...lines: string[]): Promise<void> {
  const found = await Promise.all(lines.map(async (line) => {
    const path = line.replace("!", ""),
      [from = "", to, port] = path.split(" "),
      seconds = path === line ? 15 : 1;
    const attempt = port ? `nc -w ${seconds} ${to} ${port} -e true` : `ping -c 1 -W ${seconds} ${to}`;
    return await hosts.in(from, `busybox ${attempt} >&2 || echo !`) + path;
  }));
  assert.deepEqual(found, lines);
}

/** What a TCP connection to a listening port meets. A drop takes `seconds` to tell. */
export async function tcpVerdict(
  hosts: Namespaces,
  from: string,
  to: string,
  port: number | string,
  seconds: number,
): Promise<"allow" | "reject" | "drop"> {
  const said = await hosts.in(
    from,
    `busybox nc -w ${seconds} ${to} ${port} -e true 2>&1 && echo connected || true`,
  );
  return said === "connected" ? "allow" : said.includes("refused") ? "reject" : "drop";
}
