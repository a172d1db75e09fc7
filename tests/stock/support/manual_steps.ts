// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Diagnosis } from "../../../lib/doctor/diagnosis.ts";
import type { Desk } from "../../long/support/desk.ts";
import { MANUAL, readPages, shellBlocks } from "../../support/manual.ts";

/** The code block of a page of the manual that has this text. */
export function manualBlock(page: string, text: string): string {
  const block = shellBlocks(readPages().get(`${MANUAL}/${page}`) ?? "").find((one) => one.includes(text));
  return block ?? assert.fail(`${page} has no code block with "${text}"`);
}

export async function diagnosisOf(desk: Desk): Promise<Diagnosis> {
  return JSON.parse(await desk.must("virtxd doctor -o json || [ $? = 1 ]"));
}
