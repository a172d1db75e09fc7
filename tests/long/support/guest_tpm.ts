// SPDX-License-Identifier: GPL-2.0-or-later
/** Stores text in a guest's TPM by raw commands (TPM 2.0 Library, part 3, "Non-volatile Storage"). */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";

type Guest = { run(line: string): Promise<string> };

const OWNER = "40000001", INDEX = "01500001", EMPTY_PASSWORD = "00000009400000090000000000";
const SIZE = "0008", SUCCESS = "00000000", ALREADY_DEFINED = "0000014c";

/** @param text at most 8 characters */
export async function writeTpm(guest: Guest, text: string): Promise<void> {
  const defined = await send(
    guest,
    `0000012a${OWNER}${EMPTY_PASSWORD}0000000e${INDEX}000b000200020000${SIZE}`,
  );
  assert.ok([SUCCESS, ALREADY_DEFINED].includes(defined.slice(0, 8)), defined);
  const data = Buffer.from(text.padEnd(8)).toString("hex");
  const written = await send(guest, `00000137${OWNER}${INDEX}${EMPTY_PASSWORD}${SIZE}${data}0000`);
  assert.equal(written.slice(0, 8), SUCCESS);
}

/** Empty if nothing was written. */
export async function readTpm(guest: Guest): Promise<string> {
  const answer = await send(guest, `0000014e${OWNER}${INDEX}${EMPTY_PASSWORD}${SIZE}0000`);
  return Buffer.from(answer.slice(20, 36), "hex").toString().trim();
}

/** Returns the response from its code on, in hex. */
async function send(guest: Guest, body: string): Promise<string> {
  const command = `8002${(body.length / 2 + 6).toString(16).padStart(8, "0")}${body}`;
  const answer = await guest.run(
    `echo ${command} | xxd -r -p >/run/t; (dd if=/run/t >&0; dd count=1) <>/dev/tpm0 2>/dev/null | xxd -p`,
  );
  return answer.replaceAll(" ", "").slice(12);
}
