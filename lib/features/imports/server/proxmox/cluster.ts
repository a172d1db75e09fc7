// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A Proxmox cluster, through a login to one of its nodes. Its scripts only read. The one exception is that
 * they activate an inactive volume, as a backup would. Names and paths only reach them as arguments.
 */
import { Buffer } from "node:buffer";
import { basename, dirname, join } from "node:path/posix";
import { VirtxError } from "../../../../model/error.ts";
import { parseIfJson } from "../../../../std/json.ts";
import { decompress, DECOMPRESSORS } from "../../../../storage/formats/compression.ts";
import { baseOf, CHAIN_MAX } from "../../../../storage/formats/proxmox_volumes.ts";
import { QCOW2_START_BYTES, qcow2Capacity } from "../../../../storage/formats/qcow2.ts";
import { refuse } from "../../../../storage/formats/slice.ts";
import * as z from "../../../../wire/zod.ts";
import { scriptCommand, type SshClient } from "./ssh.ts";

/** Login scripts may print something first. */
const START = "\0virtxd\0";
const BEGIN = String.raw`printf '\0virtxd\0'; `;

/** $1 is a VMID, or a pattern for all. Every node has the configurations of the whole cluster. */
const READ_CONFIGS = String.raw`
  cd /etc/pve && [ -r nodes ] || { echo "it is no Proxmox node, or the user is not root" >&2; exit 1; }
  for file in .members ha/resources.cfg nodes/*/qemu-server/$1.conf firewall/$1.fw; do
    if [ -f "$file" ]; then printf '%s\0' "$file"; cat "$file" || exit 1; printf '\0'; fi
  done`;

const LIST_CONTAINERS = `cd /etc/pve && printf '%s\\n' nodes/*/lxc/*.conf`;

/** Proxmox's nodes reach each other in this way: $1 is the name, $2 the address, and $3 the command. */
const ON_OTHER_NODE = `
  known=/etc/pve/nodes/$1/ssh_known_hosts
  [ -f "$known" ] || known=/etc/ssh/ssh_known_hosts
  exec ssh -T -oBatchMode=yes -oConnectTimeout=30 -oServerAliveInterval=15 -oUpdateHostKeys=no \\
    -oLogLevel=ERROR -oHostKeyAlias="$1" -oUserKnownHostsFile="$known" -l root -- "$2" "$3"`;

/** LVM's volumes have no device while they are inactive, and no command of Proxmox only activates one. */
const FIND_VOLUME = `
  path=$(pvesm path "$1") || exit 1
  if [[ $path == /* && ! -e $path ]]; then
    perl -MPVE::Storage -e 'PVE::Storage::activate_volumes(PVE::Storage::config(), [@ARGV])' -- "$1" >&2 || exit 1
  fi
  printf %s "$path"`;

/** Prints the size, the time of the last change, and the first $2 bytes. */
const DESCRIBE_FILE = String.raw`
  if [ -b "$1" ]; then blockdev --getsize64 "$1" && echo; else stat -L --printf '%s\n%y\n' -- "$1"; fi &&
    head -c "$2" -- "$1"`;

/** The compression is for the zeros of thin volumes, and adds a checksum. */
const READ_FILE = `set -o pipefail; dd if="$1" bs=1M iflag=skip_bytes skip="$2" status=none | zstd -1 -q -c`;

/** Ceph's volumes have no path. This format begins with their size in 8 bytes. */
const EXPORT = `pvesm export "$1" raw+size -`;
const EXPORT_HEADER_BYTES = 8;
/** The size is printed before the volume is opened, so only some data shows that the export works. */
const EXPORT_SAMPLE_BYTES = EXPORT_HEADER_BYTES + 512;
const DESCRIBE_EXPORT = `${EXPORT} | head -c ${EXPORT_SAMPLE_BYTES}`;
const READ_EXPORT = `set -o pipefail; ${EXPORT} | tail -c "+$(($2 + ${
  EXPORT_HEADER_BYTES + 1
}))" | zstd -1 -q -c`;

/**
 * A device has no time of change, so only Proxmox's list of tasks shows that a guest has run. After a
 * `qmigrate`, it may have run on another node, which has a list of its own.
 */
const READ_TASKS =
  `cd /var/log/pve/tasks && grep -shE ":qm(start|resume|rollback|restore|igrate):$1:" index.1 index active; :`;

const Members = z.object({
  nodename: z.string(),
  nodelist: z.record(z.string(), z.object({ ip: z.string().optional() })).optional(),
});

export interface ProxmoxGuest {
  readonly vmid: string;
  readonly node: string;
  readonly config: string;
  /** Its firewall rules, if they are turned on. */
  readonly firewall: string | undefined;
  readonly hasHa: boolean;
}

/** A file or a device of a volume. */
export interface RemoteFile {
  /** Its path, or the ID of a volume that has none. */
  readonly path: string;
  readonly bytes: number;
  /** Empty if that is not known. */
  readonly modified: string;
}

export interface RemoteVolume {
  readonly isQcow2: boolean;
  /** As its guest sees it. */
  readonly virtualBytes: number;
  /** Its own first, and then its backing files. */
  readonly files: readonly RemoteFile[];
}

/** All methods throw VirtxErrors. */
export class ProxmoxCluster {
  #members: z.DataOf<typeof Members> | undefined;

  constructor(private readonly ssh: SshClient) {}

  /** The VMs of all nodes, or the one with this VMID. */
  async guests(vmid?: string): Promise<readonly ProxmoxGuest[]> {
    if (vmid !== undefined && !/^\d+$/.test(vmid)) return [];
    const parts = afterStart(await this.ssh.output(scriptCommand(BEGIN + READ_CONFIGS, vmid ?? "[0-9]*")))
      .toString().split("\0");
    const files = new Map<string, string>();
    for (let at = 0; at + 1 < parts.length; at += 2) files.set(parts[at] ?? "", parts[at + 1] ?? "");
    this.#members = Members.safeParse(parseIfJson(files.get(".members") ?? "")).data ??
      refuse("the node's /etc/pve/.members cannot be read");
    const managed = new Set(
      Array.from(files.get("ha/resources.cfg")?.matchAll(/^vm: *(\d+)/gm) ?? [], ([, id]) => id),
    );
    return [...files].flatMap(([path, config]) => {
      const [, node, id] = /^nodes\/([^/]+)\/qemu-server\/(\d+)\.conf$/.exec(path) ?? [];
      if (!node || !id) return [];
      const rules = files.get(`firewall/${id}.fw`) ?? "";
      return {
        vmid: id,
        node,
        config,
        firewall: /^enable: *1/m.test(rules) ? rules : undefined,
        hasHa: managed.has(id),
      };
    });
  }

  /** The VMIDs of the containers of all nodes. */
  async containers(): Promise<readonly string[]> {
    const files = afterStart(await this.ssh.output(scriptCommand(BEGIN + LIST_CONTAINERS))).toString();
    return files.match(/(?<=\/)\d+(?=\.conf$)/gm) ?? [];
  }

  /** The VMIDs of a node's VMs that are off. */
  async stoppedOn(node: string): Promise<ReadonlySet<string>> {
    const table = (await this.#output(node, "qm list")).toString();
    return new Set(Array.from(table.matchAll(/^ *(\d+) .* stopped +\d/gm), ([, vmid = ""]) => vmid));
  }

  async isStopped({ node, vmid }: ProxmoxGuest): Promise<boolean> {
    return /^status: stopped$/m.test((await this.#output(node, 'qm status "$1"', vmid)).toString());
  }

  /** The ID of the last task that may have changed its disks. Empty if the node remembers none. */
  async lastTask({ node, vmid }: ProxmoxGuest): Promise<string> {
    const tasks = (await this.#output(node, READ_TASKS, vmid)).toString().match(/^UPID:\S+/gm) ?? [];
    const startOf = (task: string): number => Number.parseInt(task.split(":")[4] ?? "", 16);
    return tasks.toSorted((a, b) => startOf(a) - startOf(b) || Number(a > b) - Number(a < b)).at(-1) ?? "";
  }

  /** @param id `STORAGE:NAME` */
  async volume(node: string, id: string): Promise<RemoteVolume> {
    if (!/^[A-Za-z][\w.-]*:/.test(id)) refuse("it is not the ID of a volume");
    const path = (await this.#output(node, FIND_VOLUME, id)).toString();
    const isQcow2 = id.endsWith(".qcow2");
    if (id.endsWith(".vmdk") || isQcow2 && !path.startsWith("/")) {
      refuse("its format cannot be read over SSH; import a backup of the VM instead");
    }
    if (!path.startsWith("/")) {
      // pvesm hands the name of a linked clone, BASE/NAME, to rbd, which takes the base for a pool.
      const exported = id.replace(/:base-[^/]+\//, ":");
      const header = await this.#output(node, DESCRIBE_EXPORT, exported);
      if (header.length < EXPORT_SAMPLE_BYTES) {
        refuse(
          "pvesm cannot export it (Ceph needs libpve-storage-perl 8.3.3); import a backup of the VM instead",
        );
      }
      const bytes = Number(header.readBigUInt64LE());
      return { isQcow2, virtualBytes: bytes, files: [{ path: exported, bytes, modified: "" }] };
    }
    let { file, start } = await this.#describe(node, path);
    const files = [file];
    const virtualBytes = isQcow2 ? qcow2Capacity(start) : file.bytes;
    // A guest decides what its raw disk begins with.
    for (let base = isQcow2 ? baseOf(start) : undefined; base;) {
      if (files.length > CHAIN_MAX) refuse(`it has more than ${CHAIN_MAX} backing files`);
      const below = join(dirname(file.path), base.vmid ? `../${base.vmid}` : "", base.name);
      ({ file, start } = await this.#describe(node, below));
      files.push(file);
      base = basename(below).endsWith(".qcow2") ? baseOf(start) : undefined;
    }
    return { isQcow2, virtualBytes, files };
  }

  /** The content of a file from this offset on. */
  read(node: string, { path }: RemoteFile, from: number, signal: AbortSignal): AsyncIterable<Uint8Array> {
    const script = path.startsWith("/") ? READ_FILE : READ_EXPORT;
    const [, , zstd] = DECOMPRESSORS;
    return decompress(
      zstd,
      fromStart(this.ssh.stream(this.#command(node, script, [path, `${from}`]), signal)),
    );
  }

  async #describe(node: string, path: string): Promise<{ file: RemoteFile; start: Buffer<ArrayBuffer> }> {
    const output = await this.#output(node, DESCRIBE_FILE, path, `${QCOW2_START_BYTES}`);
    const [lines = "", size, modified = ""] =
      /^([1-9]\d{0,15})\n(.*)\n/.exec(output.toString("latin1", 0, 100)) ??
        refuse(`"${path}" is empty`);
    return { file: { path, bytes: Number(size), modified }, start: output.subarray(lines.length) };
  }

  async #output(node: string, script: string, ...args: readonly string[]): Promise<Buffer<ArrayBuffer>> {
    return afterStart(await this.ssh.output(this.#command(node, script, args)));
  }

  #command(node: string, script: string, args: readonly string[]): string {
    const command = scriptCommand(BEGIN + script, ...args);
    if (node === this.#members?.nodename) return command;
    const address = new Map(Object.entries(this.#members?.nodelist ?? {})).get(node)?.ip;
    if (address) return scriptCommand(ON_OTHER_NODE, node, address, command);
    throw new VirtxError("conflict", `its node "${node}" is offline, or has left the cluster`);
  }
}

function afterStart(output: Buffer<ArrayBuffer>): Buffer<ArrayBuffer> {
  const at = output.indexOf(START);
  return at < 0 ? refuse("the node has not run the command") : output.subarray(at + START.length);
}

async function* fromStart(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let before: Buffer<ArrayBuffer> | undefined = Buffer.alloc(0);
  for await (const chunk of chunks) {
    if (before === undefined) {
      yield chunk;
      continue;
    }
    before = Buffer.concat([before.subarray(-START.length), chunk]);
    if (!before.includes(START)) continue;
    yield afterStart(before);
    before = undefined;
  }
}
