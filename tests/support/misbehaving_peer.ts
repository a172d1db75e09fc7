// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../../lib/std/background.ts";
import { writeAll } from "../../lib/std/bytes.ts";
import { delay } from "../../lib/std/delay.ts";

/** The first group only affects a client's first connection. */
export type Fault =
  | ("hangs up" | "busy" | "cut" | "cut, no ranges" | "cut, then changed" | "mute" | "stalls")
  | ("none" | "always busy" | "always cut" | "no HTTP" | "redirects" | "slow");

/** How the peer treats the client of one loopback address, and what it has seen there. */
export interface Scene {
  readonly fault: Fault;
  /** ASCII. */
  readonly body: string;
  /** How long a slow body takes. */
  readonly slowMs: number;
  readonly requests: { readonly line: string; readonly host: string | undefined; readonly from: number }[];
  connections: number;
}

/** Serves ports 80 and 443 until the process ends. Only for a network namespace that has just loopback. */
export function serveBadly(scenes: ReadonlyMap<string, Scene>, identity: Deno.TlsCertifiedKeyPem): void {
  for (const listener of [Deno.listen({ port: 80 }), Deno.listenTls({ port: 443, ...identity })]) {
    inBackground((async () => {
      for await (const connection of listener) {
        const scene = scenes.get(connection.localAddr.hostname);
        if (scene) answer(connection, scene).catch(() => {}); // clients hang up too
      }
    })());
  }
}

async function answer(accepted: Deno.Conn<Deno.NetAddr>, scene: Scene): Promise<void> {
  const { fault } = scene;
  const isFirst = ++scene.connections === 1;
  if (isFirst && fault === "mute") return; // not even a TLS handshake
  using connection = accepted;
  const request = await readRequest(connection);
  const [line = "", path = ""] = /^\S+ (\S+)/.exec(request) ?? [];
  const host = /^host: (.*)/im.exec(request)?.[1];
  const from = fault === "cut, no ranges" ? 0 : Number(/^range: bytes=(\d+)/im.exec(request)?.[1] ?? 0);
  scene.requests.push({ line, host, from });
  const send = (text: string): Promise<void> => writeAll(connection, new TextEncoder().encode(text));
  const head = (status: number, length: number, header: string): Promise<void> =>
    send(`HTTP/1.1 ${status} X\r\nconnection: close\r\ncontent-length: ${length}\r\n${header}\r\n\r\n`);

  if (isFirst && fault === "hangs up") return;
  if (fault === "no HTTP") return await send("SSH-2.0-OpenSSH_9.2\r\n");
  if (isFirst && fault === "busy" || fault === "always busy") return await head(503, 0, "retry-after: 1");
  if (fault === "redirects" && !path.endsWith("/")) {
    return await head(
      301,
      0,
      `location: ${connection.localAddr.port === 80 ? "http" : "https"}://${host}${path}/`,
    );
  }
  const whole = scene.body + (!isFirst && fault === "cut, then changed" ? " " : "");
  const body = whole.slice(from);
  if (from > 0) {
    await head(206, body.length, `content-range: bytes ${from}-${whole.length - 1}/${whole.length}`);
  } else await head(200, body.length, "content-type: application/json");
  const tenth = Math.ceil(whole.length / 10);
  for (let at = 0; at < body.length; at += tenth) {
    if (fault === "slow") await delay(scene.slowMs / 10);
    await send(body.slice(at, at + tenth));
    if (fault === "always cut" || isFirst && fault.startsWith("cut")) return;
    if (isFirst && fault === "stalls") return void await connection.read(new Uint8Array(1));
  }
}

async function readRequest(connection: Deno.Conn): Promise<string> {
  const buffer = new Uint8Array(16_384);
  let text = "";
  const length = (): number => Number(/^content-length: (\d+)/im.exec(text)?.[1] ?? 0);
  while ((text.split("\r\n\r\n")[1]?.length ?? -1) < length()) {
    const count = await connection.read(buffer);
    if (count === null) throw new Error("the client hung up");
    text += new TextDecoder("latin1").decode(buffer.subarray(0, count));
  }
  return text;
}
