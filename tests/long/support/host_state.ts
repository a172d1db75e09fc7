// SPDX-License-Identifier: GPL-2.0-or-later
import { crc32 } from "node:zlib";
import type { LabHost } from "../../../scripts/lab/host.ts";

const DIRECTORIES = ["/vms", "/var/lib/virtxd", "/etc/libvirt/qemu"];
/** Where libvirt has a file for each domain that is not off. */
const RUNNING = "/run/libvirt/qemu";

/** What changes by itself, like leases. */
const RESTLESS_DIRECTORY = /^\/vms\/lock$|\/(audit|alive|history|ha\/hosts|restic|work-slots|bases|index)$/;
const RESTLESS_FILE = /^(objects\.json(\.new)?|heartbeats|seen-.*|.*\.tmp)$/;

/**
 * Lists all that a request could change on a host: its files, and the states of its domains. It starts no
 * program, and reads a file again only after a write.
 */
export class HostState {
  readonly #checksums = new Map<string, number>();

  private constructor(readonly root: string) {}

  static async of(host: LabHost): Promise<HostState> {
    return new HostState(await host.path(""));
  }

  /** A line for each file and running domain, which ends with its path. */
  lines(): string[] {
    const files = DIRECTORIES.flatMap((directory) => this.#filesBelow(directory));
    const domains = this.#entries(RUNNING).filter(({ name }) => name.endsWith(".xml"));
    return [
      ...files.flatMap((path) => unlessGone(() => [this.#describeFile(path)])),
      ...domains.flatMap(({ name }) => unlessGone(() => [this.#describeDomain(`${RUNNING}/${name}`)])),
    ].sort();
  }

  #entries(directory: string): Deno.DirEntry[] {
    return unlessGone(() => [...Deno.readDirSync(this.root + directory)]);
  }

  #filesBelow(directory: string): string[] {
    if (RESTLESS_DIRECTORY.test(directory)) return [];
    return this.#entries(directory).flatMap(({ name, isDirectory, isFile }) => {
      if (isDirectory) return this.#filesBelow(`${directory}/${name}`);
      return isFile && !RESTLESS_FILE.test(name) ? [`${directory}/${name}`] : [];
    });
  }

  #describeFile(path: string): string {
    const { ino, size, ctime } = Deno.statSync(this.root + path);
    // The registry's files are signed anew in the background.
    if (path.startsWith("/vms/xml/")) return `${size} ${path}`;
    const version = `${ino} ${size} ${ctime?.getTime()} ${path}`;
    const checksum = this.#checksums.get(version) ?? checksumOf(this.root + path);
    // A second write may still get the same time as a recent one.
    if (ctime && Date.now() - ctime.getTime() > 100) this.#checksums.set(version, checksum);
    return `${checksum} ${size} ${path}`;
  }

  #describeDomain(path: string): string {
    const status = /<domstatus (state='\w+').* (pid='-?\d+')/.exec(Deno.readTextFileSync(this.root + path));
    if (!status) throw new Error(`${path} has no state of a domain`);
    return `${status[1]} ${status[2]} ${path}`;
  }
}

function checksumOf(path: string): number {
  using file = Deno.openSync(path);
  const buffer = new Uint8Array(1 << 20);
  let checksum = 0;
  for (let count; (count = file.readSync(buffer)) !== null;) {
    checksum = crc32(buffer.subarray(0, count), checksum);
  }
  return checksum;
}

function unlessGone<T>(read: () => T[]): T[] {
  try {
    return read();
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
}
