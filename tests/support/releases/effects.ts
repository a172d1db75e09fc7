// SPDX-License-Identifier: GPL-2.0-or-later
/** What calls have done, as libvirt and QEMU's own tools see it. virtxd only supplies the names of VMs. */
import type { CliHost } from "../../lab/support/cli_host.ts";

/** Facts by their subject, such as `VM web1` or `file /vms/ds/web1/disk0.qcow2`. */
export type Effects = Readonly<Record<string, string>>;

const POOL = "/vms/ds";
const BACKUPS = `${POOL}/.virtxd/backups`;

/** The values of virDomainState. */
const STATES: Readonly<Record<string, string>> = { 1: "running", 3: "paused", 5: "off" };

const UUID = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;

/** The images that programs may use: not those of the trash or other hidden places, but those of backups. */
const LIST_IMAGES = `find ${POOL} ${BACKUPS} -mindepth 1 -name '.*' -prune -o -type f ` +
  `-regextype egrep -regex '.*[.](qcow2|raw|vmdk|iso)' -printf '%p\\t%i %s %T@\\n' 2>/dev/null | sort`;

interface Image {
  /** Its file and those below it. */
  readonly chain: readonly string[];
  /** Changes when one of those is written. */
  readonly stamp: string;
  /** A digest of what a guest would read. */
  readonly content: string;
}

export class EffectObserver {
  readonly #desk: CliHost;
  /** By libvirt's name. A VM keeps its first name, and a later VM of the same name gets a number. */
  readonly #names = new Map<string, string>();
  /** The directories of each VM's backups, in the order in which they appeared. */
  readonly #backups = new Map<string, string[]>();
  readonly #images = new Map<string, Image>();

  constructor(desk: CliHost) {
    this.#desk = desk;
  }

  async observe(): Promise<Effects> {
    const domains = await this.#domains();
    await this.#learnNames(domains.map(({ name }) => name));
    const listing = (await this.#desk.sh(LIST_IMAGES)).stdout;
    const stamps = new Map(
      listing.matchAll(/^(.+)\t(.+)$/gm).map(([, path = "", stamp = ""]) => [path, stamp]),
    );
    const effects: Record<string, string> = {};
    const disks = new Set(domains.flatMap(({ paths }) => paths));
    for (const { name, state, host, paths } of domains) {
      const subject = `VM ${this.#names.get(name)}`;
      effects[subject] = `${STATES[state] ?? state} on ${host}`;
      for (const [at, path] of paths.entries()) {
        effects[`${subject}, disk ${at}`] = `${this.#label(path)}: ${
          (await this.#image(path, stamps)).content
        }`;
      }
    }
    for (const path of stamps.keys()) {
      const { chain, content } = await this.#image(path, stamps);
      const base = chain.length > 1 ? "needs a backing file" : "stands alone";
      effects[this.#label(path)] = disks.has(path) ? base : `${base}: ${content}`;
    }
    return effects;
  }

  async #domains(): Promise<readonly { name: string; state: string; host: string; paths: string[] }[]> {
    const perHost = await Promise.all(this.#desk.cluster.lab.lab.hosts.map(async (host) => {
      const stats = await host.exec(["virsh", "domstats", "--state", "--block"]);
      return stats.split(/^Domain: /m).slice(1).map((text) => ({
        name: /^'(.*)'/.exec(text)?.[1] ?? "",
        state: /state\.state=(\d+)/.exec(text)?.[1] ?? "",
        host: host.name,
        // The seed of cloud-init has the VM's UUID in it.
        paths: Array.from(text.matchAll(/block\.\d+\.path=(?!.*seed\.iso)(.+)/g), ([, path = ""]) => path),
      }));
    }));
    return perHost.flat();
  }

  async #learnNames(domains: readonly string[]): Promise<void> {
    const unknown = domains.filter((domain) => !this.#names.has(domain));
    if (unknown.length === 0) return;
    const listed = await this.#desk.must("virtx vm list -o 'template={uuid} {name}'");
    for (const domain of unknown) {
      const name =
        listed.split("\n").find((line) => line.startsWith(`${domain} `))?.slice(domain.length + 1) ?? domain;
      const count = [...this.#names.values()].filter((other) => other.split(" #")[0] === name).length;
      this.#names.set(domain, count === 0 ? name : `${name} #${count + 1}`);
    }
  }

  /** Names a file without the UUIDs and times in its path. */
  #label(path: string): string {
    if (!path.startsWith(`${BACKUPS}/`)) {
      return `file ${path.replace(UUID, "UUID").replace(/\d{8}T?\d{6}\w*|\b[0-9a-f]{8,}\b/g, "ID")}`;
    }
    const [uuid = "", directory = "", file] = path.slice(BACKUPS.length + 1).split("/");
    const directories = this.#backups.getOrInsert(uuid, []);
    if (!directories.includes(directory)) directories.push(directory);
    return `backup ${directories.indexOf(directory) + 1} of ${
      this.#names.get(uuid) ?? "another tool's VM"
    }, ${file}`;
  }

  async #image(path: string, stamps: ReadonlyMap<string, string>): Promise<Image> {
    const stampOf = (chain: readonly string[]): string => chain.map((file) => stamps.get(file)).join();
    const known = this.#images.get(path);
    if (known !== undefined && known.stamp === stampOf(known.chain)) return known;
    const { code, stdout } = await this.#desk.sh(`set -e; qemu-img convert -U -O raw '${path}' /tmp/content
      echo $(stat -c %s /tmp/content) bytes, $(md5sum </tmp/content | cut -c-8)
      qemu-img info -U --backing-chain '${path}' | sed -n 's/^image: //p' | xargs realpath`);
    const [content = "", ...chain] = code === 0 ? stdout.trim().split("\n") : ["unreadable", path];
    const image = { chain, stamp: stampOf(chain), content };
    this.#images.set(path, image);
    return image;
  }
}
