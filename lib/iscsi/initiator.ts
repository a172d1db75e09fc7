// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { errorMessage, VirtxError } from "../model/error.ts";
import { isIscsiName } from "../model/storage/iscsi.ts";
import { type MessageLike, msg } from "../model/message.ts";
import { installCommand } from "../posix/distribution.ts";
import { parseAddress } from "../std/address.ts";
import { Semaphore } from "../std/semaphore.ts";
import type { ProbedLun, ProbeRequest } from "./probe.ts";

/** How long a portal may take to accept a connection. */
const PORTAL_MS = 3_000;
/** How long a login with all its questions may take. The source of a migration waits 15 s for its target. */
const PROBE_MS = 11_000;
/** How many processes ask one portal at a time. One that hangs does not keep other portals waiting. */
const PROBES = 4;

/** A request, and the name of the cluster's secret that it has, for messages. */
export type Question = ProbeRequest & { readonly secret?: string | undefined };

/** What a portal or a target has told. */
export interface Told {
  readonly targets: readonly string[];
  readonly luns: readonly ProbedLun[];
}

/** Asks iSCSI targets, each time by a process of its own: see probe.ts. */
export class Initiator {
  readonly #command: readonly string[];
  readonly #probeMs: number;
  readonly #places = new Map<string, Semaphore>();

  /** @param command starts the process */
  constructor(command: readonly string[], probeMs = PROBE_MS) {
    this.#command = command;
    this.#probeMs = probeMs;
  }

  /**
   * Logs in and asks.
   * @throws VirtxError storage_unavailable: the portal or the target does not answer in time; conflict: the
   * login is refused, or libiscsi is missing. The message is only the reason.
   */
  async ask(question: Question): Promise<Told> {
    const { portal } = question;
    await requirePortal(portal);
    const places = this.#places.get(portal) ?? new Semaphore(PROBES);
    this.#places.set(portal, places);
    const deadline = new AbortController();
    const timer = setTimeout(() => deadline.abort(), this.#probeMs);
    try {
      return readAnswer(
        await places.run(() => this.#run(question, deadline.signal), deadline.signal),
        question,
      );
    } catch (error) {
      if (!deadline.signal.aborted) throw error;
      const why = `portal ${portal} accepts connections, but has not answered within ${
        this.#probeMs / 1_000
      } s`;
      throw new VirtxError("storage_unavailable", why, { cause: error });
    } finally {
      clearTimeout(timer);
    }
  }

  async #run(question: Question, signal: AbortSignal): Promise<unknown> {
    const [program = "", ...args] = this.#command;
    const streams = { stdin: "piped", stdout: "piped", stderr: "null" } as const;
    const child = new Deno.Command(program, { args, ...streams, cwd: "/", signal }).spawn();
    const request = new Blob([JSON.stringify(question)]).stream().pipeTo(child.stdin);
    const [{ success, code, signal: end, stdout }] = await Promise.all([
      child.output(),
      request.catch(() => {}), // it has ended early, which its status tells
    ]);
    if (success) return JSON.parse(new TextDecoder().decode(stdout));
    const how = end ?? `exit code ${code}`;
    throw new VirtxError("conflict", `the process that asks portal ${question.portal} has failed (${how})`);
  }
}

/**
 * Makes sure that a portal accepts connections. QEMU would wait minutes for one that drops packets, and
 * libvirt would not let anything else happen to the VM.
 * @throws VirtxError storage_unavailable
 */
async function requirePortal(portal: string): Promise<void> {
  const { hostname = "", port = 0 } = parseAddress(portal) ?? {};
  const deadline = new AbortController();
  const timer = setTimeout(() => deadline.abort(), PORTAL_MS);
  try {
    (await Deno.connect({ hostname, port, signal: deadline.signal })).close();
  } catch (error) {
    const why = deadline.signal.aborted
      ? `does not answer within ${PORTAL_MS / 1_000} s: is it off, or behind a firewall?`
      : error instanceof Deno.errors.ConnectionRefused
      ? "refuses connections: does its target run?"
      : `cannot be reached: ${errorMessage(error)}`;
    throw new VirtxError("storage_unavailable", `portal ${portal} ${why}`, { cause: error });
  } finally {
    clearTimeout(timer);
  }
}

const ProbeAnswer = z.union([
  z.object({ failed: z.string(), reason: z.string() }),
  z.object({
    targets: z.array(z.string()),
    luns: z.array(z.union([
      z.object({ lun: z.number(), problem: z.string() }),
      z.object({ lun: z.number(), identity: z.string(), bytes: z.number() }),
    ])),
  }),
]);

function readAnswer(json: unknown, question: Question): Told {
  const answer = ProbeAnswer.safeParse(json).data;
  if (answer === undefined) {
    throw new VirtxError("conflict", `what portal ${question.portal} has reported cannot be read`);
  }
  if ("failed" in answer) throw new VirtxError("conflict", explained(answer.failed, answer.reason, question));
  return { targets: [...new Set(answer.targets.filter(isIscsiName))].sort(), luns: answer.luns };
}

/** Says what to do about a failure. libiscsi puts the status of a login into its text (RFC 7143 §11.13.5). */
function explained(
  failed: string,
  reason: string,
  { portal, target, initiator, secret }: Question,
): MessageLike {
  if (failed === "library") {
    return `libiscsi is not installed; ${installCommand(["qemu-block-extra"])}`;
  }
  if (failed === "list") return `the target does not list its LUNs: ${reason}`;
  const status = Number(/\((\d+)\)$/.exec(reason)?.[1]);
  const who = target === undefined ? `portal ${portal}` : "the target";
  if (status === 0x201) {
    return secret === undefined
      ? msg`${who} asks for a CHAP secret, and the cluster has none for it:
        [virtx secret set NAME --portal ${portal} --user USER]`
      : msg`${who} refuses the CHAP secret "${secret}"; [virtx secret set] replaces it`;
  }
  if (status === 0x202) return `${who} does not let the initiator ${initiator} in`;
  if (status === 0x203) {
    return `portal ${portal} has no such target, or hides it from the initiator ${initiator}`;
  }
  return `the login of the initiator ${initiator} at ${who} has failed: ${reason}`;
}
