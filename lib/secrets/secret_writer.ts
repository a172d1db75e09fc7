// SPDX-License-Identifier: GPL-2.0-or-later
import type { AccessList } from "../access/signed_list.ts";
import type { SharedList } from "../access/shared_list.ts";
import { FENCE_DEVICES, SECRETS } from "../model/access/kinds.ts";
import { guardedEdit, type Mode, type SetMode } from "../model/dry_run.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { ACCOUNT_SECRET, peerText, type SecretInfo, TPM_SECRET } from "../model/access/secret.ts";
import { RECORD_FORMATS } from "../model/cluster/versions.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { authorityKeyPair, decrypt, encrypt, newKeyPair } from "./encryption.ts";
import { epochOf, type HostKey } from "./host_key.ts";
import { readersIn, removalOf, type SecretReader, secretsIn, type StoredSecret } from "./stored_secrets.ts";
import { coded } from "../model/message_codes.ts";

/** Every host reads the list all the time, so it is kept small. */
const SECRETS_MAX = 100, FENCE_DEVICES_MAX = 500;

/** The secrets while they are changed. */
interface Opened {
  readonly items: readonly StoredSecret[];
  readonly readers: readonly SecretReader[];
  /** By name. Undefined if this host cannot decrypt them. */
  readonly values: ReadonlyMap<string, string> | undefined;
  /** The rest of the access list, if it changes with them. */
  readonly list?: AccessList;
}

/** A change of the access list, and of an account's secret in the same write. */
export interface AccountEdit {
  readonly list: AccessList;
  readonly id: string;
  /** Undefined deletes the secret. */
  readonly value: string | undefined;
}

/** Dependencies of {@link SecretWriter}. */
export interface SecretWriterOptions {
  readonly list: Pick<SharedList, "change">;
  readonly credentials: CurrentCredentials;
  readonly key: HostKey;
}

/**
 * Changes the secrets in the access list, on the host with the cluster's authority. Each change encrypts all
 * values with a new key, and not to hosts that were removed. All methods throw as SharedList.change.
 */
export class SecretWriter {
  readonly #o: SecretWriterOptions;

  constructor(options: SecretWriterOptions) {
    this.#o = options;
  }

  /**
   * Makes or replaces a secret.
   * @throws VirtxError conflict: another one is bound there, or there are too many
   */
  async set(secret: SecretInfo, value: string, mode?: SetMode): Promise<void> {
    const { name, chap, fence, pool } = secret;
    await this.#change(`Cannot set secret "${name}"`, ({ items, readers, values }) => {
      const others = items.filter((other) => other.name !== name);
      if (mode?.mustBeNew && others.length < items.length) {
        throw new VirtxError("already_exists", msg`it already exists`);
      }
      const rival = chap && others.find((other) => other.chap && peerText(other.chap) === peerText(chap));
      if (rival) {
        throw new VirtxError(
          "conflict",
          coded(
            "place_taken",
            msg`the secret "${rival.name}" is already for ${peerText(chap)}; update that one`,
          ),
        );
      }
      const [max, called] = fence ? [FENCE_DEVICES_MAX, "fence devices"] : [SECRETS_MAX, "secrets"];
      // There is one secret for each account, and those have their own limit.
      const counted = others.filter((other) => !other.fence === !fence && !isOfAccount(other));
      if (counted.length >= max) {
        throw new VirtxError("conflict", msg`there are already ${max} ${called}`);
      }
      const bindings = { chap: chap && { ...chap }, fence: fence && { ...fence }, pool: pool && { ...pool } };
      const item = { ...secret, ...bindings, write: crypto.randomUUID() };
      guardSecret(mode, items.find((other) => other.name === name), item);
      // Nobody can delete a lost TPM key by hand.
      if (!values && items.every(({ name }) => name === TPM_SECRET)) {
        return { items: [item], readers, values: new Map([[name, value]]) };
      }
      return { items: [...others, item], readers, values: new Map(readable(values)).set(name, value) };
    }, mode);
  }

  /**
   * Changes an account and its secret together, so that a crash leaves neither without the other.
   * @param edit also gets the present secret of an account, by its ID
   */
  async changeAccount(
    what: string,
    edit: (list: AccessList, secretOf: (id: string) => string | undefined) => AccountEdit,
    mode?: Mode,
  ): Promise<void> {
    await this.#change(what, (opened, before) => {
      const { list, id, value } = edit(before, (id) => readable(opened.values).get(ACCOUNT_SECRET + id));
      const name = ACCOUNT_SECRET + id;
      // A stored list may have secrets of accounts that are gone.
      const wanted = new Set(list.tokens.map((token) => ACCOUNT_SECRET + token.id));
      const others = opened.items.filter((item) =>
        item.name !== name && (!isOfAccount(item) || wanted.has(item.name))
      );
      if (value === undefined) return { ...opened, list, items: others };
      const item = { name, changed: 0, by: "virtxd", write: crypto.randomUUID() };
      const values = new Map(readable(opened.values)).set(name, value);
      return { ...opened, list, items: [...others, item], values };
    }, mode);
  }

  /** Creates the key for TPM state, unless the cluster has one. */
  async addTpmKey(): Promise<void> {
    await this.#change("Cannot create the key for TPM state", (opened) => {
      if (opened.items.some(({ name }) => name === TPM_SECRET)) return opened;
      const items = [...opened.items, {
        name: TPM_SECRET,
        changed: 0,
        by: "virtxd",
        write: crypto.randomUUID(),
      }];
      const values = new Map(readable(opened.values)).set(TPM_SECRET, JSON.stringify(newKeyPair()));
      return { ...opened, items, values };
    });
  }

  /** @throws VirtxError not_found */
  async delete(name: string, mode?: Mode): Promise<void> {
    await this.#change(`Cannot delete secret "${name}"`, (opened) => {
      const items = opened.items.filter((other) => other.name !== name);
      if (items.length === opened.items.length) throw new VirtxError("not_found", msg`there is none`);
      guardSecret(mode, opened.items.find((other) => other.name === name), undefined);
      return { ...opened, items };
    }, mode);
  }

  /**
   * Encrypts the values to the public key of a host as well, in the place of its earlier key.
   * @throws VirtxError denied: the host was removed; invalid: the key is none
   */
  async addReader(host: string, key: string): Promise<void> {
    await this.#change(`Cannot give the secrets to host ${host}`, (opened, list) => {
      // It may have been removed while its request waited.
      if (this.#o.credentials.isOut(host)) {
        throw new VirtxError("denied", msg`it was removed from the cluster`);
      }
      if (opened.readers.some((other) => other.host === host && other.key === key)) return opened;
      const others = opened.readers.filter((other) => other.host !== host);
      const readers = [...others, { host, key, removal: removalOf(list, host) }];
      return { ...opened, readers, values: readable(opened.values) };
    });
  }

  /** Makes this host a reader, and encrypts the values for the present authority if it is a new one. */
  async renew(): Promise<void> {
    await this.#change("Cannot re-encrypt the secrets", (opened) => {
      readable(opened.values);
      return opened;
    });
  }

  /** @param edit returns what it gets if there is nothing to change */
  async #change(
    what: string,
    edit: (opened: Opened, list: AccessList) => Opened,
    mode: Mode = {},
  ): Promise<void> {
    const { list: shared, credentials, key } = this.#o;
    await shared.change(what, async (before, authorityKey) => {
      const authority = authorityKeyPair(authorityKey);
      const stored = secretsIn(before);
      const own = await key.read();
      const values = stored === undefined ? new Map<string, string>() : (
        await decrypt(stored.encrypted, authority) ?? (own && await decrypt(stored.encrypted, own))
      );
      // Whoever had stolen the earlier authority may have added keys. So all hosts send new ones.
      const readers = stored?.authority === authority.x ? readersIn(before) : [];
      const opened = { items: stored?.items ?? [], readers, values };
      const edited = edit(opened, before);
      const { list = before } = edited;
      if (mode.isDryRun) return list; // what follows may make a key for this host
      const { secrets: _, ...without } = list;
      if (edited.items.length === 0) return stored === undefined ? list : without;
      if (edited.values === undefined) return { ...list, secrets: { ...stored, items: edited.items } };

      const { host } = credentials.current;
      const isReader = edited.readers.some((reader) => reader.host === host && reader.key === own?.x);
      if (edited === opened && isReader) return list;
      const removal = removalOf(list, host);
      // The key that this host has now stays until the values are encrypted to the new authority. If virtxd
      // ended in between, nothing here could decrypt them.
      const isNewAuthority = stored !== undefined && stored.authority !== authority.x;
      const all = isReader || isNewAuthority ? edited.readers : [
        ...edited.readers.filter((reader) => reader.host !== host),
        { host, key: await key.publicFor(epochOf(authority.x, removal)), removal },
      ];
      const kept = [...edited.values].filter(([name]) => edited.items.some((item) => item.name === name));
      const secrets = {
        ...stored,
        format: RECORD_FORMATS.secrets,
        items: edited.items,
        authority: authority.x,
        readers: all,
        encrypted: await encrypt(new Map(kept), [authority.x, ...all.map((reader) => reader.key)]),
      };
      return { ...list, secrets };
    }, mode);
  }
}

function isOfAccount({ name }: StoredSecret): boolean {
  return name.startsWith(ACCOUNT_SECRET);
}

/** @throws VirtxError conflict */
function readable(values: Opened["values"]): ReadonlyMap<string, string> {
  if (values !== undefined) return values;
  throw new VirtxError(
    "conflict",
    msg`this CA holder has lost the key of the secrets: delete all of them, and set them again`,
  );
}

/** A fence device is stored as a secret, so the request may be about either. */
function guardSecret(
  mode: Mode | undefined,
  current: SecretInfo | undefined,
  next: SecretInfo | undefined,
): void {
  guardedEdit(mode, SECRETS.name, current, () => next);
  guardedEdit(mode, FENCE_DEVICES.name, current?.fence, () => next?.fence);
}
