// SPDX-License-Identifier: GPL-2.0-or-later
import { HttpPeers } from "../peers/http_peers.ts";
import { findOldHosts } from "../peers/old_hosts.ts";
import { PeerClient } from "../peers/peer_client.ts";
import { Cluster } from "../cluster/cluster.ts";
import { EpochFile } from "../cluster/gossip/epoch.ts";
import { formatAddress } from "../std/address.ts";
import { systemTimers } from "../std/timers.ts";
import { logFailure } from "../diagnostics/defect.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Seal } from "../pki/seal.ts";
import { readPrivateFile } from "../posix/private_file.ts";
import { SerfAgent, type SerfAgentOptions } from "../serf/agent.ts";
import type { LocalHost } from "./local_host.ts";
import type { Config } from "./settings.ts";
import type { StartContext } from "./start_context.ts";
import { StartFailure, step } from "./start_failure.ts";
import { isLoopback } from "./value_types.ts";

/** Longer than any key. A longer file is something else. */
const KEY_LIMIT_BYTES = 4_096;

export const AGENT_HINT = "the Serf agent is there, but does not answer as expected; see its own log";

/** The other hosts. */
export interface OtherHosts {
  readonly cluster: Cluster;
  /** The client for requests to them. */
  readonly peers: PeerClient;
}

/**
 * Connects to the Serf agent, if the configuration has one. It comes before all steps that change something.
 * @throws StartFailure if the agent cannot be reached, or a member runs a virtxd that is too old
 */
export async function openSerf(
  held: AsyncDisposableStack,
  { config, credentials, log, signal }: StartContext,
): Promise<SerfAgent | undefined> {
  const serf = await step(
    "is the Serf agent running, with its rpc_addr as in --serf-rpc? For a host on its own: --serf-rpc none",
    () => openAgent({ ...config, insecure: credentials === undefined }, log, signal),
  );
  if (serf === undefined) return undefined;
  held.use(serf);
  const refusal = await step(AGENT_HINT, () => findOldHosts(serf));
  if (refusal) throw new StartFailure("unavailable", refusal.what, refusal.todo);
  return serf;
}

/**
 * Constructs this host's part of the cluster, which is not joined yet. Without an agent, the host is alone.
 * @throws StartFailure
 */
export async function openCluster(
  held: AsyncDisposableStack,
  context: StartContext,
  { hostUuid, inventory }: Pick<LocalHost, "hostUuid" | "inventory">,
  serf: SerfAgent | undefined,
): Promise<OtherHosts> {
  const { config, version, directories, credentials, clock, log, health, metrics } = context;
  const peers = held.use(new PeerClient({ credentials }));
  const epochs = new EpochFile(`${directories.run}/${hostUuid}.epoch`, clock);
  const remember = (epoch: number) => {
    epochs.remember(epoch).catch((error) => logFailure(log, "warn", "cannot store the epoch", error));
  };
  const cluster = held.use(
    new Cluster({
      serf,
      peers: new HttpPeers(peers),
      inventory,
      self: hostUuid,
      apiPort: serf ? portForPeers(context) : 0,
      seal: credentials && new Seal(credentials),
      hostPort: credentials && config.hostPort,
      version,
      epoch: await step(`can ${directories.run} be written?`, () => epochs.next()),
      onEpoch: remember,
      clock,
      timers: systemTimers,
      random: Math.random,
      log,
      health,
      metrics,
    }),
  );
  return { cluster, peers };
}

/**
 * Connects to this host's Serf agent. Returns undefined if the host is alone.
 * @throws VirtxError unavailable
 */
export async function openAgent(
  { serfRpc, serfKeyFile, insecure }: Config,
  log: Logger,
  signal: AbortSignal,
  options: Partial<SerfAgentOptions> = {},
): Promise<SerfAgent | undefined> {
  if (serfRpc === null) return undefined;
  const authKey = serfKeyFile === null ? undefined : await readKey(serfKeyFile, insecure, log);
  return await SerfAgent.open({
    address: formatAddress(serfRpc),
    ...(authKey !== undefined && { authKey }),
    log,
    signal,
    ...options,
  });
}

/**
 * @param insecure whether others may read the file as well, which only secured hosts refuse
 */
async function readKey(path: string, insecure: boolean, log: Logger): Promise<string> {
  let text: string | undefined;
  try {
    text = await readPrivateFile(path).catch((error) => {
      if (!insecure) throw error;
      log.warn(errorMessage(error));
      return Deno.readTextFile(path);
    });
  } catch (cause) {
    throw new VirtxError("unavailable", `Cannot read the Serf agent's key: ${errorMessage(cause)}`, {
      cause,
    });
  }
  if (text === undefined) {
    throw new VirtxError("unavailable", `Cannot read the Serf agent's key: there is no file ${path}`);
  }
  const key = text.trim();
  if (key !== "" && key.length <= KEY_LIMIT_BYTES) return key;
  throw new VirtxError("unavailable", `The content of ${path} cannot be the key of the Serf agent`);
}

/**
 * The port at which other hosts reach this one's API: that of the first address that is not a loopback one.
 */
function portForPeers({ config: { listen }, health, log }: StartContext): number {
  const open = listen.find((address) => !isLoopback(address));
  if (!open) {
    const where = listen.length === 0 ? "on its socket only" : "on loopback only";
    const reason = `other hosts cannot reach this one: it listens ${where}`;
    log.warn(reason, {
      hint: "--listen an address of this host; or, for a host on its own, --serf-rpc none",
    });
    health.report("not reachable", { code: "host_port_blocked", reason });
  }
  return (open ?? listen[0])?.port ?? 0;
}
