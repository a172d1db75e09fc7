// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { readPrivateFile, replacePrivateFile } from "../posix/private_file.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { parseIfJson } from "../std/json.ts";
import type { Authority } from "./authority.ts";
import { pemBlocks } from "./pem.ts";

const FORMAT = 1;

const Stored = z.object({
  format: z.literal(FORMAT),
  /** The new authority. `qemu` is the certificate of its part for QEMU processes. All are PEM. */
  next: z.object({ certificate: z.string(), key: z.string(), qemu: z.string() }),
  /** The certificates that hosts trusted before, until they forget them: of hosts, and of QEMU processes. */
  before: z.object({ hosts: z.string(), qemu: z.string() }).optional(),
  /** The new authority signs nothing earlier, so that clients have time to learn it: UTC milliseconds. */
  signsFrom: z.int(),
});

/** How the cluster's authority is replaced by a new one. */
export type AuthorityRotation = Readonly<Omit<z.output<typeof Stored>, "format">>;

/** A rotation without its private key. */
export type PublicRotation = Omit<AuthorityRotation, "next"> & { readonly next: Omit<NewAuthority, "key"> };

/** An authority that no host knows yet. */
export type NewAuthority = AuthorityRotation["next"];

/**
 * The steps of a rotation: all hosts trust the new authority as well, all get certificates of it, and all
 * forget the earlier one.
 */
export type RotationPhase = "trust" | "renew" | "forget";

/**
 * Remembers a rotation that is under way, beside the authority. The phase follows from which authority signs,
 * so a crash between the two files does no harm.
 */
export class AuthorityRotationFile {
  readonly path: string;

  /** @param directory that of the authority */
  constructor(directory: string) {
    this.path = `${directory}/rotation.json`;
  }

  /**
   * Returns undefined if there is none.
   * @throws VirtxError invalid if others may read the file; unavailable
   */
  async read(): Promise<AuthorityRotation | undefined> {
    // Without a file that is damaged, hosts go on trusting both authorities until the next rotation.
    return parseRotation(await readPrivateFile(this.path) ?? "");
  }

  /** What hosts have to trust now, see {@link trustedDuring}. @throws VirtxError as {@link read} */
  async trusted(signing: Pick<Authority, "certificate">): Promise<ReturnType<typeof trustedDuring>> {
    return trustedDuring(await this.read(), signing);
  }

  /** Stores it durably. */
  async write({ next, before, signsFrom }: AuthorityRotation): Promise<void> {
    const stored = { format: FORMAT, next, ...(before && { before }), signsFrom };
    await replacePrivateFile(this.path, JSON.stringify(stored) + "\n");
  }

  /** Removes it when all hosts have forgotten the earlier authority. */
  async remove(): Promise<void> {
    await unlessMissing(Deno.remove(this.path));
  }
}

/** Reads the text of such a file. Returns undefined if it is damaged or empty. */
export function parseRotation(text: string): AuthorityRotation | undefined {
  return Stored.safeParse(parseIfJson(text)).data;
}

/**
 * The phase of a rotation.
 * @param signing the authority that signs now
 * @returns undefined if the rotation is not one of this authority, but a left-over
 */
export function phaseOf(
  { next, before }: PublicRotation,
  signing: Pick<Authority, "certificate">,
): RotationPhase | undefined {
  if (signing.certificate === next.certificate) return before ? "renew" : "forget";
  return before?.hosts.includes(signing.certificate) ? "trust" : undefined;
}

/**
 * The authorities that hosts have to trust during a rotation, as PEM: of hosts, and of QEMU processes beside
 * the one that has just signed. The authority that signs comes first. Undefined if there is no rotation.
 */
export function trustedDuring(
  rotation: PublicRotation | undefined,
  signing: Pick<Authority, "certificate">,
): { readonly hosts: string; readonly qemu: string } | undefined {
  const phase = rotation && phaseOf(rotation, signing);
  if (rotation === undefined || phase === undefined) return undefined;
  const { next, before } = rotation;
  const hosts = new Set([signing.certificate, ...pemBlocks(before?.hosts ?? ""), next.certificate]);
  return { hosts: [...hosts].join(""), qemu: phase === "trust" ? next.qemu : before?.qemu ?? "" };
}
