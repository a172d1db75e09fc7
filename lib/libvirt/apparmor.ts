// SPDX-License-Identifier: GPL-2.0-or-later
import { basename, dirname } from "node:path";
import { readIfAny } from "../posix/read_if_any.ts";
import { UserFiles } from "../posix/user_files.ts";

/**
 * The file rules of a guest's AppArmor profile. virt-aa-helper denies writes to every backing file, which
 * overrides the access that libvirt grants for its own work on them. An edit takes effect when libvirt next
 * grants access to a file. Use it within `Scheduler.relabel`.
 */
export class GuestProfile {
  readonly #path: string;

  constructor(uuid: string, profiles: string = "/etc/apparmor.d/libvirt") {
    this.#path = `${profiles}/libvirt-${uuid}.files`;
  }

  async exists(): Promise<boolean> {
    return (await this.#read()).length > 0;
  }

  /**
   * Drops write denials, which by itself grants nothing. Returns the dropped rules.
   * @param overlay a snapshot overlay of the disk
   * @param written the files that QEMU must write to. Only the former path of an adopted one is not beside it
   */
  async liftWriteDenials(overlay: string, written: readonly string[]): Promise<readonly string[]> {
    const rules = await this.#read();
    // Rules have symlinks resolved. The overlay's unique name finds the directory without touching the
    // storage.
    const resolved = rules.map((rule) => rule.split('"')[1]).find((file) =>
      file?.endsWith(`/${basename(overlay)}`)
    );
    const directory = resolved?.slice(0, -basename(overlay).length);
    const denials = await Promise.all(written.map(async (file) => {
      const isBeside = dirname(file) === dirname(overlay);
      return `deny "${isBeside ? `${directory}${basename(file)}` : await Deno.realPath(file)}" w,`;
    }));
    const lifted = rules.filter((rule) => denials.includes(rule.trim()));
    if (lifted.length > 0) this.#write(rules.filter((rule) => !lifted.includes(rule)));
    return lifted;
  }

  /** Puts lifted rules back, unless the guest has ended. */
  async restore(lifted: readonly string[]): Promise<void> {
    const rules = await this.#read();
    if (rules.length > 0) this.#write([...lifted, ...rules]);
  }

  async #read(): Promise<readonly string[]> {
    return (await readIfAny(this.#path))?.split("\n") ?? [];
  }

  #write(rules: readonly string[]): void {
    using files = UserFiles.open();
    files.replace(this.#path, rules.join("\n"), { mode: 0o644, owner: 0 });
  }
}
