// SPDX-License-Identifier: GPL-2.0-or-later
import type { GuestInterface } from "../model/api.gen.ts";
import { VirtxError } from "../model/error.ts";
import type { AgentReport, AgentTask } from "../model/guest.ts";
import type { Clock } from "../std/clock.ts";
import {
  AddressSource,
  AGENT_WAITS_FOREVER,
  ErrorCode,
  GuestInfoType,
  ShutdownFlag,
  SshKeysFlag,
} from "./bindings/constants.ts";
import { type Domain, withDomain } from "./bindings/domain.ts";
import type { Libvirt } from "./bindings/ffi.ts";
import { checkedInterfaces, readAgentReport } from "./guest_report.ts";
import { borrowString, cString, cStrings, OutPointer, readPointers, takeString } from "./bindings/memory.ts";
import { AgentTurns } from "./calls/agent_turns.ts";
import type { Scheduler } from "./calls/scheduler.ts";
import { TypedParameters } from "./bindings/typed_params.ts";

/** How long an agent may take for one command, in seconds. */
const COMMAND_S = 5, WRITING_S = 20;
/** libvirt sends several commands for one call, and the call may have to wait for its turn. */
const CALL_MS = 30_000;
/** An agent that takes this long for a query is slow, so one that misses a probe is. */
const SLOW_MS = 900;
const PROBE_S = 1;
/** A guest's clock that is behind by less than this stays as it is. */
export const CLOCK_TOLERANCE_MS = 1_000;

/** How an agent reacts to a harmless question. A frozen guest's agent refuses it. */
export type AgentReaction = "answered" | "refused" | "silent";

// struct _virDomainInterface { char *name, *hwaddr; unsigned int naddrs; virDomainIPAddressPtr addrs; }
const MAC_OFFSET = 8, COUNT_OFFSET = 16, ADDRESSES_OFFSET = 24;
// struct _virDomainInterfaceIPAddress { int type; char *addr; unsigned int prefix; }
const ADDRESS_SIZE = 24, TEXT_OFFSET = 8;

/**
 * Calls to qemu-guest-agent. A guest decides whether and when its agent answers. So these calls have lanes
 * of their own, each has a time limit, and one that hangs does not make its VM count as stuck.
 *
 * Errors are those of Hypervisor, and `no_guest_agent`.
 */
export class GuestAgents {
  readonly #scheduler: Scheduler;
  readonly #nameOf: (uuid: string) => string;
  /** So a guest takes only one place of the lane. */
  readonly #turns = new AgentTurns();
  readonly #slow = new Set<string>();

  constructor(scheduler: Scheduler, nameOf: (uuid: string) => string) {
    this.#scheduler = scheduler;
    this.#nameOf = nameOf;
  }

  /** virDomainGetGuestInfo. What the agent does not support is empty. */
  report(uuid: string): Promise<AgentReport> {
    return this.#query(uuid, (domain) => withAgentLimit(domain, COMMAND_S, () => wholeReport(domain)));
  }

  /**
   * For periodic use, so a hung agent is given up quickly: other guests and freezes wait meanwhile. One that
   * misses the short limit is slow from then on, and gets more time if it answers a probe.
   */
  fileSystems(uuid: string): Promise<AgentReport["filesystems"]> {
    return this.#query(uuid, async (domain) => {
      const isSlow = this.isSlow(uuid);
      if (isSlow) await probe(domain, PROBE_S);
      return (await guestInfo(domain, GuestInfoType.filesystem, isSlow ? COMMAND_S : PROBE_S)).filesystems;
    });
  }

  /** Whether the agent answered its last query late, or never. */
  isSlow(uuid: string): boolean {
    return this.#slow.has(uuid);
  }

  noteStop(uuid: string): void {
    this.#slow.delete(uuid);
  }

  /** @param what for messages: "set a password in" */
  run(what: string, uuid: string, task: AgentTask): Promise<unknown> {
    const limitS = task.kind === "trim" ? WRITING_S : COMMAND_S;
    const work = (domain: Domain): Promise<number> =>
      withAgentLimit(domain, limitS, async () => {
        const sent = task.kind === "sshkeys" ? { ...task, keys: await keyLines(domain, task) } : task;
        return await domain.call((libvirt, d) => send(libvirt, d, sent));
      });
    return this.#task(what, uuid, work);
  }

  /** Asks for a sign of life before a task. */
  ping(uuid: string): Promise<AgentReaction> {
    return this.#task("ask the agent of", uuid, (domain) => reaction(domain, WRITING_S));
  }

  /** Like {@link ping}, for an agent that is asked until it reacts. @param limitS how long it may take */
  poll(uuid: string, limitS: number): Promise<AgentReaction> {
    return this.#task("ask the agent of", uuid, (domain) => reaction(domain, limitS), "agentPolls");
  }

  /**
   * virDomainFSFreeze. A call cannot be cancelled, and occupies a thread here and in libvirtd. So this one
   * soon fails with `no_guest_agent`, while the guest goes on freezing: {@link poll} tells when it is done.
   */
  async freeze(uuid: string): Promise<void> {
    await this.#task(
      "freeze",
      uuid,
      (domain) =>
        withAgentLimit(
          domain,
          COMMAND_S,
          () => domain.call((libvirt, d) => libvirt.virDomainFSFreeze(d, null, 0, 0)),
        ),
    );
  }

  /** virDomainFSThaw. Returns how many file systems were frozen. */
  thaw(uuid: string): Promise<number> {
    return this.#task(
      "thaw",
      uuid,
      (domain) =>
        withAgentLimit(
          domain,
          WRITING_S,
          () => domain.call((libvirt, d) => libvirt.virDomainFSThaw(d, null, 0, 0)),
        ),
    );
  }

  /** Sets a guest's clock if it is behind. Returns by how many milliseconds it was, or 0 if it stays. */
  advanceClock(uuid: string, clock: Clock): Promise<number> {
    const advance = async (domain: Domain): Promise<number> => {
      const askedAt = clock();
      const lagMs = askedAt - await guestTime(domain);
      // The new time is as old as the way to the agent is long. With a smaller lag, it would be a step back.
      if (lagMs < Math.max(CLOCK_TOLERANCE_MS, 2 * (clock() - askedAt))) return 0;
      await domain.call((libvirt, d) => send(libvirt, d, { kind: "time", now: clock() }));
      return lagMs;
    };
    const work = (domain: Domain): Promise<number> =>
      withAgentLimit(domain, COMMAND_S, () => advance(domain));
    return this.#task("set the clock of", uuid, work, "agentPolls");
  }

  /** virDomainInterfaceAddresses: what the host knows without asking the guest. */
  addresses(uuid: string, source: keyof typeof AddressSource): Promise<readonly GuestInterface[]> {
    const what = `find the addresses of ${this.#nameOf(uuid)}`;
    const find = (domain: Domain) => interfaceAddresses(domain, AddressSource[source]);
    return this.#scheduler.use("agents", what, (connection) => withDomain(connection, uuid, find));
  }

  #task<T>(
    what: string,
    uuid: string,
    work: (domain: Domain) => Promise<T>,
    lane: "agents" | "agentPolls" = "agents",
  ): Promise<T> {
    const whole = `${what} ${this.#nameOf(uuid)}`;
    const call = (): Promise<T> =>
      this.#scheduler.use(lane, whole, (c) => withDomain(c, uuid, work), { timeoutMs: CALL_MS });
    return withTurnLimit(whole, (signal) => this.#turns.task(uuid, call, signal));
  }

  #query<T>(uuid: string, read: (domain: Domain) => Promise<T>): Promise<T> {
    const whole = `ask the agent of ${this.#nameOf(uuid)}`;
    const timed = async (domain: Domain): Promise<T> => {
      const began = performance.now();
      try {
        return await read(domain);
      } finally {
        if (performance.now() - began >= SLOW_MS) this.#slow.add(uuid);
        else this.#slow.delete(uuid);
      }
    };
    const call = (signal: AbortSignal, begin: () => void): Promise<T> =>
      this.#scheduler.use(this.isSlow(uuid) ? "slowAgentQueries" : "agentQueries", whole, (connection) => {
        begin();
        return withDomain(connection, uuid, timed);
      }, { timeoutMs: CALL_MS, signal });
    return withTurnLimit(whole, (signal) => this.#turns.query(uuid, call, signal));
  }
}

/** Gives a call the signal that ends its wait for a turn. */
async function withTurnLimit<T>(what: string, call: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const expired = new AbortController();
  const timer = setTimeout(() => {
    expired.abort(new VirtxError("no_guest_agent", `Cannot ${what}: its agent is busy with other requests`));
  }, CALL_MS);
  try {
    return await call(expired.signal);
  } finally {
    clearTimeout(timer);
  }
}

/** Limits how long libvirt waits for each answer of the agent. */
async function withAgentLimit<T>(domain: Domain, limitS: number, call: () => Promise<T>): Promise<T> {
  await domain.call((libvirt, d) => libvirt.virDomainAgentSetResponseTimeout(d, limitS, 0));
  try {
    return await call();
  } catch (error) {
    if (!(error instanceof VirtxError) || !SILENT.includes(error.libvirt?.code ?? 0)) throw error;
    throw new VirtxError("no_guest_agent", error.message, { cause: error });
  } finally {
    // The limit holds for all clients, and a backup tool may need longer to freeze a guest.
    await domain.call((libvirt, d) => libvirt.virDomainAgentSetResponseTimeout(d, AGENT_WAITS_FOREVER, 0))
      .catch(() => {}); // the guest or libvirt has gone
  }
}

/** Asks for a sign of life. A refusal is one, too. */
async function probe(domain: Domain, limitS: number): Promise<void> {
  await guestInfo(domain, GuestInfoType.hostname, limitS).catch((error) => {
    if (!(error instanceof VirtxError) || error.code === "no_guest_agent") throw error;
  });
}

/** libvirt itself refuses to ask the agent of a guest that does not run. That is an error, not a reaction. */
async function reaction(domain: Domain, limitS: number): Promise<AgentReaction> {
  try {
    await guestInfo(domain, GuestInfoType.hostname, limitS);
    return "answered";
  } catch (error) {
    if (error instanceof VirtxError && error.code === "no_guest_agent") return "silent";
    if (isAgentRefusal(error)) return "refused";
    throw error;
  }
}

/** Whether an agent has answered a call with an error. */
export function isAgentRefusal(error: unknown): boolean {
  return error instanceof VirtxError && error.kind === "refused" && error.code !== "no_guest_agent" &&
    error.libvirt?.code !== ErrorCode.operationInvalid;
}

/** virDomainGetTime, in UTC milliseconds. */
async function guestTime(domain: Domain): Promise<number> {
  const seconds = new BigInt64Array(1);
  const nanoseconds = new Uint32Array(1);
  await domain.call((libvirt, d) => libvirt.virDomainGetTime(d, seconds, nanoseconds, 0));
  return Number(seconds[0]) * 1_000 + Math.floor((nanoseconds[0] ?? 0) / 1e6);
}

/** libvirt's codes for any error that the agent has answered. */
const ANSWERED_ERRORS: readonly number[] = [ErrorCode.internalError, ErrorCode.agentCommandFailed];

/**
 * Asks for each part by itself. A call for several fails if the agent lacks one of them, and a call for all
 * includes the list of disks, with which a guest can crash libvirt (`libvirt_agent_disks`).
 */
async function wholeReport(domain: Domain): Promise<AgentReport> {
  const part = (type: number): Promise<AgentReport> =>
    readGuestInfo(domain, type).catch((error) => {
      if (!isAgentRefusal(error) || !ANSWERED_ERRORS.includes(error.libvirt?.code)) throw error;
      return readAgentReport(new TypedParameters());
    });
  const { users } = await part(GuestInfoType.users);
  const { os, kernel } = await part(GuestInfoType.os);
  const { hostname } = await part(GuestInfoType.hostname);
  const { filesystems } = await part(GuestInfoType.filesystem);
  const { interfaces } = await part(GuestInfoType.interfaces);
  return { hostname, os, kernel, users, filesystems, interfaces };
}

function guestInfo(domain: Domain, type: number, limitS: number): Promise<AgentReport> {
  return withAgentLimit(domain, limitS, () => readGuestInfo(domain, type));
}

async function readGuestInfo(domain: Domain, type: number): Promise<AgentReport> {
  const array = new OutPointer();
  const count = new Int32Array(1);
  await domain.call((libvirt, d) => libvirt.virDomainGetGuestInfo(d, type, array.buffer, count, 0));
  try {
    const parameters = new TypedParameters();
    parameters.load(array.value, count[0] ?? 0);
    return readAgentReport(parameters);
  } finally {
    domain.libvirt.virTypedParamsFree(array.value, count[0] ?? 0);
  }
}

/** libvirt's errors if the agent is not connected, does not answer, or has no channel. */
const SILENT: readonly number[] = [
  ErrorCode.agentUnresponsive,
  ErrorCode.agentUnsynced,
  ErrorCode.agentCommandTimeout,
  ErrorCode.argumentUnsupported,
];

function send(libvirt: Libvirt, domain: Deno.PointerObject, task: AgentTask): Promise<number> {
  switch (task.kind) {
    case "password":
      return libvirt.virDomainSetUserPassword(domain, cString(task.user), cString(task.password), 0);
    case "sshkeys": {
      const flag = task.remove ? SshKeysFlag.remove : SshKeysFlag.append;
      return libvirt.virDomainAuthorizedSSHKeysSet(
        domain,
        cString(task.user),
        cStrings(task.keys),
        task.keys.length,
        flag,
      );
    }
    case "trim":
      return libvirt.virDomainFSTrim(domain, null, 0n, 0);
    case "shutdown":
      return libvirt.virDomainShutdownFlags(domain, ShutdownFlag.guestAgent);
    case "time":
      return libvirt.virDomainSetTime(
        domain,
        BigInt(Math.floor(task.now / 1_000)),
        task.now % 1_000 * 1e6,
        0,
      );
  }
}

/**
 * The lines to add or remove. The agent compares whole lines, but sshd uses the first line with the key,
 * whatever its options and comment.
 * @throws VirtxError conflict: an added key would not let its owner log in
 */
async function keyLines(
  domain: Domain,
  { user, keys, remove }: Extract<AgentTask, { kind: "sshkeys" }>,
): Promise<readonly string[]> {
  const bodyOf = (line: string) => /\sAAAA\S+/.exec(line)?.[0].trim() ?? line;
  const present = await authorizedKeys(domain, user);
  const linesWith = (key: string) => present.filter((line) => bodyOf(line) === bodyOf(key));
  if (remove) return [...new Set([...keys, ...keys.flatMap(linesWith)])];
  for (const key of keys) {
    const [first = key] = linesWith(key);
    if (first === key || !/(^|,)command="/.test(first)) continue;
    throw new VirtxError(
      "conflict",
      `${user} already has this key with a forced command, which cloud-init uses to block root logins; ` +
        "use another account, or remove the key first",
    );
  }
  return keys;
}

async function authorizedKeys(domain: Domain, user: string): Promise<readonly string[]> {
  const list = new OutPointer();
  const count = await domain.call((libvirt, d) =>
    libvirt.virDomainAuthorizedSSHKeysGet(d, cString(user), list.buffer, 0)
  )
    .catch((error) => {
      if (!(error instanceof VirtxError) || SILENT.includes(error.libvirt?.code ?? 0)) throw error;
      return 0; // the account has no such file yet
    });
  if (list.value === null) return [];
  const lines = readPointers(list.value, count).map((line) => takeString(domain.libvirt, line));
  domain.libvirt.free(list.value);
  return lines;
}

async function interfaceAddresses(domain: Domain, source: number): Promise<readonly GuestInterface[]> {
  const list = new OutPointer();
  const count = await domain.call((libvirt, d) =>
    libvirt.virDomainInterfaceAddresses(d, list.buffer, source, 0)
  );
  if (list.value === null) return [];
  const found = readPointers(list.value, count).map((pointer) => {
    const card = new Deno.UnsafePointerView(pointer);
    const array = card.getPointer(ADDRESSES_OFFSET);
    const addresses = array === null ? [] : Array.from(
      { length: card.getUint32(COUNT_OFFSET) },
      (_, at) => borrowString(new Deno.UnsafePointerView(array).getPointer(at * ADDRESS_SIZE + TEXT_OFFSET)),
    );
    const mac = borrowString(card.getPointer(MAC_OFFSET));
    domain.libvirt.virDomainInterfaceFree(pointer);
    return { name: "", mac, addresses };
  });
  domain.libvirt.free(list.value);
  return checkedInterfaces(found);
}
