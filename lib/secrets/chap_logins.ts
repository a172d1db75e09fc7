// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { LibvirtSecrets } from "../libvirt/secrets.ts";
import type { ChapLogin, ChapPeer, ChapSecrets } from "../model/storage/chap.ts";
import { USAGE_PREFIX } from "../model/storage/chap.ts";
import { chapUsage } from "../model/access/chap_usage.ts";
import { peerText, secretFor, type SecretInfo } from "../model/access/secret.ts";
import { inBackground } from "../std/background.ts";
import { Mutex } from "../std/mutex.ts";
import type { ClusterSecrets } from "./cluster_secrets.ts";

/** Dependencies of {@link ChapLogins}. */
export interface ChapLoginsOptions {
  readonly secrets: Pick<ClusterSecrets, "items" | "refresh" | "reveal" | "watch">;
  readonly libvirt: Pick<LibvirtSecrets, "put" | "remove" | "usages">;
  readonly log: Logger;
}

/** Gives CHAP secrets to those who log in, and takes values out of libvirt that were replaced or deleted. */
export class ChapLogins implements ChapSecrets, Disposable {
  readonly #o: ChapLoginsOptions;
  /** What libvirt got from this process, by usage. */
  readonly #provided = new Map<string, ChapPeer>();
  readonly #turns = new Mutex();
  readonly #watch: Disposable;
  /** Tells which values there were when libvirt was last compared with them. */
  #compared: string | undefined;

  constructor(options: ChapLoginsOptions) {
    this.#o = options;
    this.#compared = this.#writes();
    this.#watch = options.secrets.watch(() => inBackground(this.#follow()));
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
  }

  loginFor(peer: ChapPeer): ChapLogin | undefined {
    return toLogin(secretFor(this.#o.secrets.items, peer), peer);
  }

  async passwordFor(peer: ChapPeer): ReturnType<ChapSecrets["passwordFor"]> {
    await this.#o.secrets.refresh();
    return await this.#reveal(peer);
  }

  async provide(peer: ChapPeer): Promise<ChapLogin | undefined> {
    await this.#o.secrets.refresh();
    return await this.#turns.run(() => this.#put(peer));
  }

  async #reveal(peer: ChapPeer): ReturnType<ChapSecrets["passwordFor"]> {
    const found = await this.#o.secrets.reveal((items) => secretFor(items, peer));
    const login = toLogin(found?.item, peer);
    return found && login && { ...login, password: found.value };
  }

  async #put(peer: ChapPeer): Promise<ChapLogin | undefined> {
    const revealed = await this.#reveal(peer);
    if (revealed === undefined) return undefined;
    const { password, ...login } = revealed;
    const description = `virtxd: CHAP secret "${login.secret}" for ${peerText(peer)}`;
    await this.#o.libvirt.put({ usage: login.usage, description, value: password });
    this.#provided.set(login.usage, peer);
    return login;
  }

  async #follow(): Promise<void> {
    const { libvirt, log } = this.#o;
    using _turn = await this.#turns.lock();
    const writes = this.#writes();
    if (writes === this.#compared) return;
    try {
      for (const usage of await libvirt.usages()) {
        if (!usage.startsWith(USAGE_PREFIX)) continue;
        // A start or a migration may be about to use it, so it gets the new value if there is one.
        const peer = this.#provided.get(usage);
        if (peer && await this.#put(peer)) continue;
        await libvirt.remove(usage);
        this.#provided.delete(usage);
      }
      this.#compared = writes;
    } catch (error) {
      logFailure(log, "warn", "libvirt may keep an earlier CHAP secret until it restarts", error);
    }
  }

  /** Undefined if this version cannot read the secrets. ClusterSecrets reports that. */
  #writes(): string | undefined {
    try {
      return this.#o.secrets.items.map(({ write }) => write).join();
    } catch {
      return undefined;
    }
  }
}

function toLogin(secret: SecretInfo | undefined, peer: ChapPeer): ChapLogin | undefined {
  return secret?.chap && { secret: secret.name, user: secret.chap.user, usage: chapUsage(peer) };
}
