// SPDX-License-Identifier: GPL-2.0-or-later
/** Stores text in a guest's TPM by raw commands (TPM 2.0 Library, part 3, "Non-volatile Storage"). */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";

type Guest = { run(line: string): Promise<string> };

const OWNER = "40000001", INDEX = "01500001", EMPTY_PASSWORD = "00000009400000090000000000";
const SIZE = "0008", SUCCESS = "00000000", ALREADY_DEFINED = "0000014c";

/** The commands that define an NV index of this text's length, and write the text to it. In hex. */
export function nvWriteCommands(text: string): readonly [define: string, write: string] {
  const size = text.length.toString(16).padStart(4, "0");
  const data = Buffer.from(text).toString("hex");
  return [
    withHeader(`0000012a${OWNER}${EMPTY_PASSWORD}0000000e${INDEX}000b000200020000${size}`),
    withHeader(`00000137${OWNER}${INDEX}${EMPTY_PASSWORD}${size}${data}0000`),
  ];
}

/** @param text at most 8 characters */
export async function writeTpm(guest: Guest, text: string): Promise<void> {
  const [define, write] = nvWriteCommands(text.padEnd(8));
  const defined = await send(guest, define);
  assert.ok([SUCCESS, ALREADY_DEFINED].includes(defined.slice(0, 8)), defined);
  const written = await send(guest, write);
  assert.equal(written.slice(0, 8), SUCCESS);
}

/** Empty if nothing was written. */
export async function readTpm(guest: Guest): Promise<string> {
  const answer = await send(guest, withHeader(`0000014e${OWNER}${INDEX}${EMPTY_PASSWORD}${SIZE}0000`));
  return Buffer.from(answer.slice(20, 36), "hex").toString().trim();
}

function withHeader(body: string): string {
  return `8002${(body.length / 2 + 6).toString(16).padStart(8, "0")}${body}`;
}

/** Returns the response from its code on, in hex. */
async function send(guest: Guest, command: string): Promise<string> {
  const answer = await guest.run(
    `echo ${command} | xxd -r -p >/run/t; (dd if=/run/t >&0; dd count=1) <>/dev/tpm0 2>/dev/null | xxd -p`,
  );
  return answer.replaceAll(" ", "").slice(12);
}
