// SPDX-License-Identifier: GPL-2.0-or-later
import { nameList } from "../cli/output/human.ts";
import { Cluster } from "../client/cluster.ts";
import { DEFAULT_ENDPOINTS } from "../client/endpoint.ts";
import type { HostItem } from "../client/hosts.ts";
import { Server } from "../client/server.ts";
import { HostState } from "../model/enums.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { ownAddresses } from "../posix/this_machine.ts";
import { unbracketed } from "../std/address.ts";
import { examineHost, requireRoot } from "./examination.ts";
import { beginCluster } from "./init.ts";
import { JointChange } from "./joint_change.ts";
import { readCredentials } from "./own_credentials.ts";
import { awaitCluster } from "./readiness.ts";
import type { Report } from "./report.ts";
import { Systemd } from "./systemd.ts";

/** How long a host may take to examine itself. */
const TIMEOUT_MS = 60_000;

/** A host of the insecure cluster. */
interface InsecureHost {
  readonly name: string;
  /** The URL of its API. */
  readonly api: string;
  /** Its address in the cluster. */
  readonly address: string;
}

/**
 * `virtx cluster secure`: makes an insecure cluster a secure one, with this host as the first, while the VMs
 * run. Either all hosts change, or they become what they were.
 * @param signal has them become that
 * @throws VirtxError; the signal's reason
 */
export async function secureCluster(report: Report, signal: AbortSignal): Promise<void> {
  requireRoot();
  if (await readCredentials() !== undefined) {
    throw new VirtxError(
      "conflict",
      "This host is already in a secure cluster. To add another host, run virtx host invite, then run " +
        "the printed command on that host with --force --replace-insecure",
    );
  }
  if (await Systemd.find() === undefined) {
    throw new VirtxError("unavailable", "This needs systemd on all hosts");
  }
  // a lost connection of the administrator must not leave it half done
  Deno.addSignalListener("SIGHUP", () => {});
  const { self, others } = await insecureHosts();
  const plan = await examineHost({ address: self.address, force: true, replaceInsecure: true });
  const problems = (await Promise.all(others.map(problemsOf))).flat();
  if (problems.length > 0) {
    throw new VirtxError(
      "unavailable",
      `Not all hosts are ready, and nothing was changed:${problems.join("")}`,
    );
  }
  const count = 1 + others.length;
  report.line(`Securing ${count} hosts, ${plan.name} first`);
  signal.throwIfAborted();
  await beginCluster(plan, report, {
    async finish(cluster) {
      const check = () => signal.throwIfAborted();
      await new JointChange({ cluster, report }).lead(count, check, async () => {
        await awaitCluster(1, { check });
        await Promise.all(others.map((host) => send(host, count)));
        report.step("sent", "invitations", nameList(others));
      });
    },
  });
  report.line(`The cluster is secure, and all ${count} hosts are active`);
  report.line();
  report.line("Root can use virtx on every host. Remote users and programs need a token:");
  report.line("virtx token create NAME");
  report.line();
  report.line("Back up the cluster CA: virtx cluster backup FILE");
}

/** The hosts of the cluster, all of which have to be active. @throws VirtxError */
async function insecureHosts(): Promise<
  { readonly self: InsecureHost; readonly others: readonly InsecureHost[] }
> {
  using server = serverAt(DEFAULT_ENDPOINTS);
  const cluster = new Cluster(server);
  const hosts = await cluster.hosts();
  const refuse = (some: readonly HostItem[], why: string) => {
    if (some.length > 0) throw new VirtxError("conflict", `${nameList(some)} ${why}`);
  };
  refuse(hosts.filter(({ runs }) => runs === "prototype"), "cannot be secured: only virtxd can");
  refuse(
    hosts.filter(({ cstate, gone }) => gone || cstate !== HostState.active),
    "must be active for this. Start it, or if it will not return, run virtx host remove",
  );
  const { items } = await cluster.operations({ state: "running" });
  if (items.length > 0) {
    throw new VirtxError(
      "conflict",
      "Operations are running, which this would interrupt: virtx operation list",
    );
  }
  const known = hosts.map(({ name, api }) => ({
    name,
    api,
    address: api && unbracketed(new URL(api).hostname),
  }));
  const own = new Set(ownAddresses().map(({ address }) => address));
  const self = known.find(({ address }) => own.has(address));
  if (self === undefined) {
    throw new VirtxError("conflict", "This host is not in a cluster. To create one, run virtxd init");
  }
  return { self, others: known.filter((host) => host !== self) };
}

/** What has to be changed on a host first, each after a line break. */
async function problemsOf({ name, api, address }: InsecureHost): Promise<readonly string[]> {
  using server = serverAt([api]);
  try {
    const { problems } = await new Cluster(server).call("GET /cluster/secure", { query: { address } });
    return problems.map((problem) => `\n  ${name}: ${problem}`);
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    const isPrototype = ["not_found", "unimplemented"].includes(error.kind);
    return [
      `\n  ${name}: ${isPrototype ? "it runs openSUSE/virtx; install virtxd first" : errorMessage(error)}`,
    ];
  }
}

/** Has a host join. @throws VirtxError */
async function send({ name, api, address }: InsecureHost, hosts: number): Promise<void> {
  using here = serverAt(DEFAULT_ENDPOINTS);
  const { token, address: at } = await new Cluster(here).call("POST /cluster/invitations");
  using there = serverAt([api]);
  try {
    await new Cluster(there).call("POST /cluster/secure", { body: { token, at, address, hosts } });
  } catch (error) {
    throw VirtxError.wrap(error, `${name} cannot join`);
  }
}

function serverAt(endpoints: readonly string[]): Server {
  return new Server({ endpoints, signal: AbortSignal.timeout(TIMEOUT_MS), headers: {} });
}
