// SPDX-License-Identifier: GPL-2.0-or-later
import type { ClusterTestCheck, ClusterTestStatus } from "../../../model/api.gen.ts";
import { delay } from "../../../std/delay.ts";

const POLL_MS = 500;

/** Yields all checks so far, until the test has ended. */
export async function* followTest(
  read: (offset: string) => Promise<ClusterTestStatus>,
  signal: AbortSignal,
): AsyncGenerator<readonly ClusterTestCheck[]> {
  let checks: readonly ClusterTestCheck[] = [];
  while (true) {
    const { items, total, running } = await read(`${checks.length}`);
    checks = [...checks, ...items];
    yield checks;
    if (checks.length < total) continue;
    if (!running) return;
    await delay(POLL_MS, signal);
  }
}

/** By host and pool, with those of the whole cluster last. */
export function inTableOrder(checks: readonly ClusterTestCheck[]): readonly ClusterTestCheck[] {
  const { compare } = new Intl.Collator("en", { numeric: true });
  const ofHosts = checks.filter(({ host }) => host).sort((a, b) =>
    compare(a.host, b.host) || compare(a.target, b.target)
  );
  return [...ofHosts, ...checks.filter(({ host }) => !host)];
}

export function tally(checks: readonly ClusterTestCheck[]): string {
  return ["passed", "failed", "skipped"].map((word) =>
    `${checks.filter(({ result }) => result === word).length} ${word}`
  ).join(", ");
}
