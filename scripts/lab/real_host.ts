// SPDX-License-Identifier: GPL-2.0-or-later
import { type CommandOptions, type CommandOutput, must } from "../command.ts";
import { exists } from "../files.ts";
import { installVirtxd } from "./bare_host.ts";
import { type HostStatus, inEnvironment, LabHost, markReady } from "./host.ts";
import { hardwareAddress, isConnected } from "./network.ts";
import { silentProgress } from "../progress.ts";
import { type RealImage, realImage } from "./real_image.ts";
import type { Realm } from "./realm.ts";
import { hostsFile } from "./services.ts";
import { until } from "./until.ts";

/** An emulated processor is slow, more so on a busy machine. */
const PATIENCE_MS = 30 * 60_000;

/** Kernel parameters that save time on an emulated processor, see guest/disk.ts. */
const PARAMETERS = "console=ttyS0 quiet mitigations=off no_timer_check cryptomgr.notests nokaslr " +
  "clearcpuid=erms,fsrm";

/**
 * The host's clock counts instructions: each takes 2 ns. So nothing on the host times out on a busy machine.
 * But its clock falls behind, which other hosts would not accept.
 */
const OWN_TIME = ["-icount", "shift=1", "-rtc", "clock=vm"];

/** Host keys need no check, as only the lab is on this network. `-t` only has an effect in a terminal. */
const SSH = [
  "-o",
  "BatchMode=yes",
  "-o",
  "ConnectTimeout=300",
  "-o",
  "KexAlgorithms=curve25519-sha256", // the default takes seconds on an emulated processor
  "-o",
  "LogLevel=ERROR",
  "-o",
  "ServerAliveInterval=60", // a host whose power has failed does not close its connections
  "-o",
  "StrictHostKeyChecking=no",
  "-o",
  "UserKnownHostsFile=/dev/null",
];

/**
 * A host that is a virtual machine with Debian's own kernel and systemd, for tests that need more than
 * namespaces. The processor is emulated (TCG). Programs are run by SSH. QEMU runs in the host's realm, and
 * ends with it.
 */
export class RealHost extends LabHost {
  override readonly patienceMs = PATIENCE_MS;

  /** Boots the host unless it runs, and waits until systemd has started everything. */
  override async up(lan: Realm): Promise<void> {
    if (!await this.ready() || !await isConnected(lan, this.name)) {
      const realm = await this.restart([]);
      await this.#start(lan, realm, await realImage(silentProgress));
      await markReady(this.directory, realm);
    }
    await until(`${this.name} to boot`, async () => {
      const { stdout } = await this.run(["systemctl", "is-system-running"]);
      return /^(running|degraded)$/m.test(stdout) || undefined;
    }, PATIENCE_MS);
    await this.exec(["loginctl", "enable-linger"]); // else each command starts a systemd for root
    await this.exec(["tee", "/etc/hosts"], { stdin: hostsFile(this.lab) });
    await this.#shareStorage();
    if (this.lab.bare) await installVirtxd(this);
  }

  /** The first host serves /vms to the others by NFS. */
  async #shareStorage(): Promise<void> {
    const [first, ...others] = this.lab.hosts;
    if (first === undefined || others.length === 0) return;
    if (first.name === this.name) {
      await this.exec(["mkdir", "-p", "/vms/ds"]);
      await this.exec(["tee", "/etc/exports"], { stdin: "/vms *(rw,no_root_squash,no_subtree_check)\n" });
      await this.exec(["systemctl", "enable", "--quiet", "--now", "nfs-server"]);
      await this.exec(["exportfs", "-r"]);
    } else if ((await this.run(["mountpoint", "--quiet", "/vms"])).code !== 0) {
      // It is tried again until the first host has booted.
      await this.exec(["tee", "/etc/fstab"], { stdin: `${first.name}:/vms /vms nfs4 retry=20 0 0\n` });
      await this.exec(["mkdir", "-p", "/vms"]);
      await this.exec(["mount", "/vms"]);
    }
  }

  override async command(argv: readonly string[]): Promise<string[]> {
    await this.realm(); // fails if the host is down
    return [
      "ssh",
      "-t",
      ...this.#access(),
      `root@${this.address}`,
      inEnvironment(argv).map(quoted).join(" "),
    ];
  }

  /** Waits longer than the caller asks for, because everything may take minutes here. */
  override async run(argv: readonly string[], options: CommandOptions = {}): Promise<CommandOutput> {
    return await super.run(argv, { ...options, timeoutMs: PATIENCE_MS });
  }

  override async exec(argv: readonly string[], options: CommandOptions = {}): Promise<string> {
    return await super.exec(argv, { ...options, timeoutMs: PATIENCE_MS });
  }

  override async install(file: string, path: string): Promise<void> {
    await this.exec(["mkdir", "-p", path.slice(0, path.lastIndexOf("/"))]);
    await must(["scp", "-q", "-p", ...this.#access(), file, `root@${this.address}:${path}`], {
      timeoutMs: PATIENCE_MS,
    });
  }

  override async status(): Promise<HostStatus> {
    const { name, address, uuid } = this.record;
    const pid = await this.isUp() ? (await this.realm()).pid : undefined;
    const runs = async (...argv: readonly string[]) => pid !== undefined && (await this.run(argv)).code === 0;
    const guests = pid === undefined ? "" : (await this.run(["pgrep", "-c", "qemu-system"])).stdout;
    return {
      name,
      address,
      uuid,
      pid,
      libvirtd: await runs("virsh", "--connect=qemu:///system", "uri"),
      serf: await runs("systemctl", "is-active", "--quiet", "serf"),
      guests: Number(guests),
    };
  }

  /** Starts QEMU with a port at the lab's switch. */
  async #start(lan: Realm, realm: Realm, image: RealImage): Promise<void> {
    const disk = `${this.directory}/disk.qcow2`;
    if (!await exists(disk)) {
      await must(["qemu-img", "create", "-q", "-f", "qcow2", "-b", image.disk, "-F", "raw", disk]);
      await Deno.copyFile(image.key, `${this.directory}/key`);
    }
    const { name, address, uuid, machineId } = this.record;
    const network = `net.ifnames=0 bridge=br0:eth0 ip=${address}:::255.255.255.0::br0:none`;
    const identity = `systemd.hostname=${name} systemd.machine_id=${machineId}`;
    const qemu = [
      "qemu-system-x86_64",
      "-daemonize",
      "-no-user-config",
      "-nodefaults",
      ...["-display", "none", "-serial", `file:${this.directory}/console.log`],
      ...["-name", name, "-uuid", uuid],
      ...["-machine", "q35,accel=tcg", "-cpu", "max", "-smp", "1", "-m", "1536"],
      ...["-kernel", image.kernel, "-initrd", image.initramfs],
      ...["-append", `root=/dev/vda rw ${network} ${identity} ${PARAMETERS}`],
      ...["-drive", `file=${disk},if=virtio,cache=unsafe`],
      ...["-netdev", `tap,id=lan,ifname=${name},script=no,downscript=no`],
      ...["-device", `virtio-net-pci,netdev=lan,mac=${hardwareAddress(address)}`],
      ...["-device", "virtio-rng-pci"],
      ...(this.lab.hosts.length === 1 ? OWN_TIME : []),
    ];
    await must(lan.enter(["net"], realm.enter(["pid"], qemu)), { discard: true });
    await lan.ip([`link set ${name} master br0 up`]);
  }

  #access(): readonly string[] {
    return ["-i", `${this.directory}/key`, ...SSH];
  }
}

/** A word of a shell's command line. */
function quoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
