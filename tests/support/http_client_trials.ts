// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../scripts/command.ts";
import { ROOT } from "../../scripts/paths.ts";
import { securedHost } from "../unit/pki/support/credentials.ts";
import type { Fault, Scene } from "./misbehaving_peer.ts";
import { TempDir } from "./temp_dir.ts";

/** Every HTTP client outside the browser that uses TCP, with its standard ports. */
const PORTS = {
  image: [80, 443],
  checksums: [80, 443],
  catalogue: [443],
  oidcKeys: [80, 443],
  oidcToken: [80, 443],
  webhook: [80, 443],
  pinnedWebhook: [443],
  redfish: [443],
  vsphere: [443],
  clusterCa: [443],
  join: [443],
  api: [80, 443],
  prototype: [80],
  remote: [443],
  peer: [443],
  console: [80, 443],
} as const;

export type ClientName = keyof typeof PORTS;
export const READERS: readonly ClientName[] = [
  "image",
  "checksums",
  "catalogue",
  "oidcKeys",
  "redfish",
  "vsphere",
  "clusterCa",
];
export const WRITERS: readonly ClientName[] = ["oidcToken", "webhook"];
/** These talk to virtxd. Their callers decide whether to try again, often at another host. */
export const INSIDERS: readonly ClientName[] = ["join", "api", "prototype", "remote", "peer", "console"];

export interface Trial {
  readonly client: ClientName;
  readonly fault: Fault;
  readonly hostname: string;
  readonly port: number;
}

/** `result` is "ok", or the error's kind and message. */
type Outcome = Trial & Pick<Scene, "requests"> & { readonly result: string };
type Expectation = readonly [Fault, readonly ClientName[], result: RegExp, requests?: number];

/**
 * Runs all trials at once in a new network namespace, and checks their results and Host headers.
 * @param timeoutMs for the clients that take a time limit
 */
export async function runTrials(
  expectations: readonly Expectation[],
  timeoutMs: number,
): Promise<readonly Outcome[]> {
  const trials = expectations.flatMap(([fault, clients, expected, count]) =>
    clients.flatMap((client) => PORTS[client].map((port) => ({ client, fault, port, expected, count })))
  ).map((trial, index) => ({ ...trial, hostname: `127.0.1.${index + 1}` }));
  // A certificate that lacks the address makes a webhook rely on the pin.
  const named = trials.filter(({ client, port }) => port === 443 && client !== "pinnedWebhook");
  const { credentials } = await securedHost({ addresses: named.map(({ hostname }) => hostname) });
  await using directory = await TempDir.create();
  await Deno.writeTextFile(directory.at("ca.pem"), credentials.trusted);
  const isolated = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
  const outcomes: Outcome[] = JSON.parse(
    await must(
      [...isolated, Deno.execPath(), "run", "--allow-all", `${ROOT}/tests/support/http_clients.ts`],
      {
        env: { DENO_CERT: directory.at("ca.pem"), NO_PROXY: "*", no_proxy: "*" },
        stdin: JSON.stringify({ trials, credentials, timeoutMs }),
        timeoutMs: 600_000,
      },
    ),
  );
  const wrong = trials.flatMap(({ client, fault, port, hostname, expected, count }, index) => {
    const { result, requests } = outcomes[index] ?? assert.fail();
    const isRight = expected.test(result) && requests.length === (count ?? requests.length) &&
      requests.every(({ host }) => host === hostname);
    return isRight ? [] : [`${client}:${port}, ${fault}: ${result} ${JSON.stringify(requests)}`];
  });
  assert.equal(wrong.join("\n"), "");
  return outcomes;
}
