// SPDX-License-Identifier: GPL-2.0-or-later
import { createPrivateKey, X509Certificate } from "node:crypto";
import type { Peer } from "../cluster/members/ports.ts";
import type { Signers } from "../cluster/signers.ts";
import { unlessDefect } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { Mode } from "../model/dry_run.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import type { Authority } from "../pki/authority.ts";
import type { AuthorityFile } from "../pki/authority_file.ts";
import { type NewAuthority, phaseOf } from "../pki/authority_rotation.ts";
import { type CaState, NO_HOLDER, type SharedCa, withHolders } from "../pki/ca_state.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { readHostCertificate } from "../pki/host_certificate.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { Mutex } from "../std/mutex.ts";
import type { AccessControl } from "./access_control.ts";

export interface SharedAuthorityOptions {
  readonly access: Pick<AccessControl, "list" | "learnHolders" | "revokeHost">;
  readonly file: AuthorityFile;
  readonly credentials: CurrentCredentials;
  readonly signers: Pick<Signers, "others" | "announced">;
  /** Calls {@link SharedAuthority.keyFor} on another holder, over mutual TLS. */
  readonly fetchKey: (from: Peer, certificate: string) => Promise<string>;
  readonly log: Logger;
}

/** This host's copy of the CA. The access list says which keys it should have, and its files follow. */
export class SharedAuthority implements SharedCa {
  readonly #o: SharedAuthorityOptions;
  /** Held while the files change. */
  readonly #turns = new Mutex();
  /** The last certificate that this host renewed for each host, and that host's removal time back then. */
  readonly #renewed = new Map<string, { readonly issued: number; readonly removal: number | undefined }>();

  constructor(options: SharedAuthorityOptions) {
    this.#o = options;
  }

  get state(): CaState | undefined {
    return this.#o.access.list.current.ca;
  }

  async read(): Promise<Authority | undefined> {
    return await this.#o.access.list.signer();
  }

  async has(certificate: string): Promise<boolean> {
    return await this.#o.file.read(certificate) !== undefined;
  }

  async learn(): Promise<void> {
    await this.#o.access.learnHolders();
  }

  async change(
    what: string,
    edit: (state: CaState) => CaState | Promise<CaState>,
    mode?: Mode,
  ): Promise<void> {
    await this.#o.access.list.change(what, async (list) => {
      const ca = await edit(list.ca ?? await this.#firstState());
      return ca === list.ca ? list : { ...list, ca };
    }, mode);
  }

  async propose(what: string, next: NewAuthority, edit: (state: CaState) => CaState): Promise<void> {
    using _turn = await this.#turns.lock();
    const { file } = this.#o;
    await this.change(what, async (state) => {
      const edited = edit(state);
      if (edited.rotation?.next.certificate !== next.certificate) return edited;
      await this.#storeSigning(state); // its only copy may be in the file that is replaced next
      await file.rotation.write({ ...edited.rotation, next });
      return edited;
    });
  }

  /**
   * The private key of a CA, as PEM, for another holder.
   * @param host as its TLS certificate proves
   * @throws VirtxError denied, unavailable; the errors of the storage
   */
  async keyFor(host: string, certificate: string): Promise<string> {
    const { access, file, log } = this.#o;
    await access.list.sync();
    const { state } = this;
    if (!state?.holders.includes(host)) throw new VirtxError("denied", `Host ${host} is not a CA holder`);
    const isCurrent = [state.signing, state.rotation?.next.certificate].includes(certificate);
    const found = isCurrent ? await file.read(certificate) : undefined;
    if (found === undefined) throw new VirtxError("unavailable", "This host does not have that CA key");
    log.info("sent the CA key to a holder", { host });
    return found.key;
  }

  /**
   * Runs the renewal of a host's certificate unless that host was removed. Revocations go by time, so a
   * holder that renewed without knowing of one would undo it.
   * @param isRemoved is called with a current list
   * @throws VirtxError denied; the errors of the storage and of `certify`
   */
  async renewing<T extends { readonly certificate: string }>(
    host: string,
    isRemoved: () => boolean,
    certify: () => Promise<T>,
  ): Promise<T> {
    const { access, credentials } = this.#o;
    const requireMember = async () => {
      await access.list.sync();
      if (!isRemoved()) return;
      throw new VirtxError(
        "denied",
        msg`The host was removed from the cluster: to rejoin, use [virtx host invite]`,
      );
    };
    await requireMember();
    const result = await certify();
    await requireMember();
    const { issued } = readHostCertificate(result.certificate);
    this.#renewed.set(host, { issued, removal: credentials.removed.get(host) });
    return result;
  }

  /**
   * Fetches the keys that this host should have, and deletes those that it must not.
   * @throws VirtxError unavailable if a key is missing; the errors of the storage
   */
  async follow(): Promise<void> {
    using _turn = await this.#turns.lock();
    const { access, file, credentials, log } = this.#o;
    const { host } = credentials.current;
    if (!this.state?.holders.includes(host) && await file.read() === undefined) return;
    await access.list.sync(); // never delete a key because of an old list
    if (await this.read()) await this.#extendRevocations();
    if (await this.read()) await this.#register(host);
    const { state } = this;
    if (state?.holders.includes(host)) {
      await this.#storeSigning(state);
      await this.#storeRotation(state);
    } else if (state && host in state.former) {
      await file.rotation.remove();
      await unlessMissing(Deno.remove(file.path));
      log.info("deleted the CA key, since this host is no longer a holder");
    }
  }

  /** Records hosts that have joined again. Otherwise a restart forgets that while they are off. */
  async recordRejoined(): Promise<void> {
    const { credentials } = this.#o;
    const unrecorded = () =>
      [...credentials.removed].filter(([host, until]) =>
        !credentials.isOut(host) && this.state?.rejoined?.[host] !== until
      );
    if (unrecorded().length === 0) return;
    await this.change("Cannot record that a host has joined again", (state) => ({
      ...state,
      rejoined: { ...state.rejoined, ...Object.fromEntries(unrecorded()) },
    }));
  }

  /** Covers renewals that came after the remover had chosen its time, or that a clock made look later. */
  async #extendRevocations(): Promise<void> {
    const { access, credentials } = this.#o;
    for (const [host, { issued, removal }] of this.#renewed) {
      if (credentials.removed.get(host) === removal) continue;
      await access.revokeHost(host, issued);
      this.#renewed.delete(host);
    }
  }

  /** Lists this host if it has the key from `virtxd init`, or the stored list lacks it. */
  async #register(host: string): Promise<void> {
    const { claimPath } = this.#o.file;
    const isClaimed = await readIfAny(claimPath) !== undefined;
    if (!isClaimed && this.state?.holders.includes(host)) return;
    await this.change(
      "Cannot register as a CA holder",
      (state) => host in state.former && !isClaimed ? state : withHolders(state, [host]),
    );
    await unlessMissing(Deno.remove(claimPath));
  }

  /** The state of a new cluster, or of one that has it stored in local files only. */
  async #firstState(): Promise<CaState> {
    const { access, file, credentials, signers } = this.#o;
    const [own, stored] = [await file.read(), await file.rotation.read()];
    if (own === undefined) throw new VirtxError("unavailable", NO_HOLDER);
    const state: CaState = {
      mode: await readIfAny(file.claimPath) === undefined ? "unset" : "auto",
      holders: [...new Set([credentials.current.host, ...signers.announced])].sort(),
      former: {},
      signing: own.certificate,
    };
    if (stored === undefined || phaseOf(stored, own) === undefined) return state;
    const { next: { certificate, qemu }, before, signsFrom } = stored;
    const signing = access.list.isSignedBy(certificate) ? certificate : own.certificate;
    return { ...state, signing, rotation: { next: { certificate, qemu }, before, signsFrom } };
  }

  async #storeSigning({ signing }: CaState): Promise<void> {
    const { file } = this.#o;
    if ((await file.read())?.certificate === signing) return;
    await file.write({ certificate: signing, key: await this.#obtain(signing) });
  }

  async #storeRotation({ rotation }: CaState): Promise<void> {
    const { file } = this.#o;
    if (rotation === undefined) return await file.rotation.remove();
    const key = await this.#obtain(rotation.next.certificate);
    await file.rotation.write({ ...rotation, next: { ...rotation.next, key } });
  }

  async #obtain(certificate: string): Promise<string> {
    const { file, signers, fetchKey, log } = this.#o;
    const own = await file.read(certificate);
    if (own !== undefined) return own.key;
    for (const peer of signers.others) {
      const key = await fetchKey(peer, certificate).catch(unlessDefect(log, "cannot fetch the CA key"));
      if (key && isKeyOf(certificate, key)) return key;
    }
    throw new VirtxError("unavailable", "No reachable holder has sent the CA key");
  }
}

function isKeyOf(certificate: string, key: string): boolean {
  try {
    return new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
}
