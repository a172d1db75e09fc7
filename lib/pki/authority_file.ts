// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { readPrivateFile, replacePrivateFile } from "../posix/private_file.ts";
import type { Authority } from "./authority.ts";
import { AuthorityRotationFile } from "./authority_rotation.ts";
import { pemBlocks } from "./pem.ts";

/** The certificate and the key of the cluster's authority. Only its holders have this file. */
export class AuthorityFile {
  readonly path: string;
  /** Left by `virtxd init`, so that the daemon lists this host as a holder. */
  readonly claimPath: string;
  /** How this authority is replaced by another one. */
  readonly rotation: AuthorityRotationFile;

  /** @param directory that of the host's credentials */
  constructor(directory: string) {
    this.path = `${directory}/authority.pem`;
    this.claimPath = `${directory}/authority.claim`;
    this.rotation = new AuthorityRotationFile(directory);
  }

  /**
   * Returns undefined if this host does not have it.
   * @param wanted the certificate of a certain CA, which may be the next one of a rotation
   * @throws VirtxError invalid if the file is damaged, or others may read it; unavailable
   */
  async read(wanted?: string): Promise<Authority | undefined> {
    if (wanted !== undefined) {
      // In this order, because a key moves from the rotation's file to this one.
      const held = [(await this.rotation.read())?.next, await this.read()];
      const key = held.find((each) => each?.certificate === wanted)?.key;
      return key === undefined ? undefined : { certificate: wanted, key };
    }
    const text = await readPrivateFile(this.path);
    if (text === undefined) return undefined;
    const [certificate, key] = pemBlocks(text);
    if (certificate !== undefined && key !== undefined) return { certificate, key };
    throw new VirtxError("invalid", `${this.path} is damaged: restore it from a backup`);
  }

  /** Stores the authority durably. */
  async write({ certificate, key }: Authority): Promise<void> {
    await replacePrivateFile(this.path, certificate + key);
  }
}
