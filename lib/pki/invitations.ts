// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import { VirtxError } from "../model/error.ts";
import { readPrivateFile, replacePrivateFile } from "../posix/private_file.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import type { Clock } from "../std/clock.ts";
import { parseIfJson } from "../std/json.ts";
import { sha256 } from "../std/sha256.ts";
import { type SharedCa, StoredInvitation } from "./ca_state.ts";
import { newSecret } from "./join_token.ts";

/** How long an invitation is valid. */
export const INVITATION_MS = 15 * 60_000;
/** Some old invitations are kept for a day, to tell why they are refused. */
const REMEMBERED_MS = 24 * 3_600_000, REMEMBERED_MAX = 16;
/** Every host polls the access list, so it has to stay small. */
const INVITATIONS_MAX = 2_000;

type Stored = z.output<typeof StoredInvitation>;

/** The host that uses an invitation. */
export interface Invitee {
  readonly host: string;
  /** Its name, for messages. */
  readonly name: string;
  /** All that it wants to have certified, with its keys. */
  readonly request: string;
}

/** Makes an invitation that only this host knows, for when virtxd may not be running. Returns its secret. */
export async function inviteLocally(directory: string, now: number): Promise<Uint8Array> {
  const secret = newSecret();
  const stored = { format: 1, expiresAt: now + INVITATION_MS };
  await replacePrivateFile(pathOf(directory, secret), JSON.stringify(stored) + "\n");
  return secret;
}

/**
 * The invitations to join the cluster, shared by all holders of the CA. Only hashes of the secrets are
 * stored. An invitation is for one host: only the request that used it first may be repeated, after an answer
 * that was lost.
 */
export class Invitations {
  /** @param directory that of {@link inviteLocally} */
  constructor(
    readonly ca: Pick<SharedCa, "state" | "change" | "learn">,
    readonly directory: string,
    readonly clock: Clock,
  ) {}

  /** The hosts that were admitted lately, and when. */
  get admitted(): readonly { readonly host: string; readonly at: number }[] {
    return Object.values(this.ca.state?.invitations ?? {})
      .flatMap(({ used }) => used?.host && used.at ? [{ host: used.host, at: used.at }] : []);
  }

  /** When each unused invitation expires. Of the local ones, only this host's are known. */
  async open(): Promise<readonly number[]> {
    const entries = await unlessMissing(Array.fromAsync(Deno.readDir(this.directory))) ?? [];
    const local = await Array.fromAsync(entries, ({ name }) => readInvitation(`${this.directory}/${name}`));
    return [...Object.values(this.ca.state?.invitations ?? {}), ...local]
      .flatMap((one) => one && !one.used && one.expiresAt > this.clock() ? one.expiresAt : []);
  }

  /** Makes an invitation. Returns its secret. */
  async create(): Promise<Uint8Array> {
    const secret = newSecret(), now = this.clock();
    await this.ca.change("Cannot invite a host", (state) => {
      const kept = Object.entries(state.invitations ?? {}).filter(([, { expiresAt }], at, all) =>
        now < expiresAt + (at < all.length - REMEMBERED_MAX ? INVITATION_MS : REMEMBERED_MS)
      );
      if (kept.length >= INVITATIONS_MAX) {
        throw new VirtxError("unavailable", `there are ${INVITATIONS_MAX} recent invitations already`);
      }
      kept.push([sha256(secret), { expiresAt: now + INVITATION_MS }]);
      return { ...state, invitations: Object.fromEntries(kept) };
    });
    return secret;
  }

  /** The invitation, if only this host knows it. */
  async local(secret: Uint8Array): Promise<Stored | undefined> {
    return await readInvitation(pathOf(this.directory, secret));
  }

  /**
   * Lets a host use an invitation.
   * @param check is called if the invitation is valid, with whether it is used for the first time. If it
   * throws, nothing changes.
   * @throws VirtxError denied with the reason; the errors of `check`
   */
  async use(secret: Uint8Array, invitee: Invitee, check: (isFirst: boolean) => void): Promise<void> {
    const id = sha256(secret), request = sha256(invitee.request);
    const local = await this.local(secret);
    const find = (state = this.ca.state) => state?.invitations?.[id] ?? local;
    if (find() === undefined) await this.ca.learn();
    this.#valid(find(), request); // strangers must not queue up for the storage
    await this.ca.change("Cannot admit the host", (state) => {
      const { expiresAt, used: before } = this.#valid(find(state), request);
      check(before === undefined);
      const used = { ...invitee, request, at: this.clock() };
      return { ...state, invitations: { ...state.invitations, [id]: { expiresAt, used } } };
    });
    if (local) await unlessMissing(Deno.remove(pathOf(this.directory, secret)));
  }

  #valid(stored: Stored | undefined, request: string): Stored {
    if (stored === undefined) {
      throw new VirtxError("denied", "The join token is not from this cluster, or is too old");
    }
    if (stored.used !== undefined && stored.used.request !== request) {
      throw new VirtxError(
        "denied",
        `The join token has been used by ${stored.used.name}: each is for one host`,
      );
    }
    if (stored.expiresAt <= this.clock()) {
      const since = Math.max(1, Math.round((this.clock() - stored.expiresAt) / 60_000));
      throw new VirtxError("denied", `The join token expired ${since} min ago: each is valid for 15 minutes`);
    }
    return stored;
  }
}

async function readInvitation(path: string): Promise<Stored | undefined> {
  return StoredInvitation.safeParse(parseIfJson(await readPrivateFile(path) ?? "")).data;
}

function pathOf(directory: string, secret: Uint8Array): string {
  return `${directory}/${sha256(secret)}.json`;
}
