// SPDX-License-Identifier: GPL-2.0-or-later
import { type CommandOptions, type CommandOutput, must } from "../command.ts";
import { exists } from "../files.ts";
import { slowClock } from "../kernel_guest/guest.ts";
import { installVirtxd } from "./bare_host.ts";
import { type HostStatus, inEnvironment, LabHost, markReady } from "./host.ts";
import { hardwareAddress, isConnected } from "./network.ts";
import { silentProgress } from "../progress.ts";
import { type RealMachine, realMachine } from "./real_machine.ts";
import type { Realm } from "./realm.ts";
import { hostsFile } from "./services.ts";
import { until } from "./until.ts";

/** An emulated processor is slow, more so on a busy machine. */
const PATIENCE_MS = 30 * 60_000;

/** Kernel parameters that save time on an emulated processor, see guest/disk.ts. */
const PARAMETERS = "quiet mitigations=off no_timer_check cryptomgr.notests nokaslr " +
  "norandmaps init_on_alloc=0";

/**
 * The host's clock counts instructions: each takes 2 ns. So nothing on the host times out on a busy machine.
 * But its clock falls behind, which other hosts would not accept.
 */
const OWN_TIME = ["-icount", "shift=1", "-rtc", "clock=vm"];

/**
 * The clocks of several hosts run this many times slower instead, in step. At full speed periodic work takes
 * much of the emulated core, and even systemd misses its time limits.
 */
export const CLOCK_SLOWDOWN = 3;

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

/** A logind session for each command would take seconds. */
const NO_SESSIONS = "sed -i '/pam_systemd\\|pam_motd/d' /etc/pam.d/common-session /etc/pam.d/sshd";

/** libvirt recompiles a guest's profile for every file. This halves the time, and the policy is the same. */
const QUICK_PROFILES = "[ ! -d /etc/apparmor ] || echo Optimize=no-expr-simplify >>/etc/apparmor/parser.conf";

/** On one emulated core, a booting guest would keep Serf and virtxd from answering in time. */
const DAEMONS_FIRST = "systemctl set-property system.slice CPUWeight=400";

/** With the lease time that the manual recommends. */
const SERVE_NFS = `[ ! -d /srv/vms ] || exit 0
  mkdir -p /srv/vms/ds /etc/nfs.conf.d
  echo '/srv/vms *(rw,sync,no_root_squash,no_subtree_check)' >/etc/exports
  printf '[nfsd]\\nlease-time=20\\ngrace-time=20\\n' >/etc/nfs.conf.d/lease.conf
  systemctl restart nfs-server
  systemctl restart nfsdcld # it can spin on the pipe of the old server`;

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
      const index = this.lab.hosts.findIndex(({ name }) => name === this.name);
      await this.#start(lan, realm, await realMachine(this.lab, index, silentProgress));
      await markReady(this.directory, realm);
    }
    await until(`${this.name} to boot`, async () => {
      const { stdout } = await this.run(["systemctl", "is-system-running", "--wait"]);
      return /^(running|degraded)$/m.test(stdout) || undefined;
    }, PATIENCE_MS);
    await this.exec(["sh", "-ec", `cat >/etc/hosts; ${NO_SESSIONS}; ${QUICK_PROFILES}; ${DAEMONS_FIRST}`], {
      stdin: hostsFile(this.lab),
    });
    if (this.lab.hosts.length > 1) await this.exec(["date", `--set=${await this.#labTime()}`]);
    await this.#shareStorage();
    if (this.lab.bare) await installVirtxd(this);
  }

  /** The time on the hosts' slow clocks, which start with the lab. */
  async #labTime(): Promise<string> {
    const { birthtime, mtime } = await Deno.stat(`${this.directory}/..`), start = Number(birthtime ?? mtime);
    return new Date(start + (Date.now() - start) / CLOCK_SLOWDOWN).toISOString();
  }

  /**
   * The first host is the NFS server. Every host mounts /vms from it, with the manual's options. On a SAN,
   * that is up to the test.
   */
  async #shareStorage(): Promise<void> {
    const [first, ...others] = this.lab.hosts;
    if (first === undefined || others.length === 0 || this.lab.platform === "san") return;
    // The mount is retried until the first host has booted.
    const mount = `mkdir -p /vms
      echo '${first.name}:/srv/vms /vms nfs vers=4.2,hard,_netdev 0 0' >/etc/fstab
      mountpoint --quiet /vms || mount /vms`;
    if (first.name === this.name) await this.exec(["sh", "-ec", SERVE_NFS]);
    await until(
      `${this.name} to mount /vms`,
      async () => (await this.run(["sh", "-ec", mount])).code === 0 || undefined,
      PATIENCE_MS,
      5_000,
    );
  }

  /** The command that forwards a unix socket of the machine to one of the host, until it is killed. */
  forwarding(local: string, remote: string): readonly string[] {
    return ["ssh", "-N", "-L", `${local}:${remote}`, ...this.#access(), `root@${this.address}`];
  }

  /** The last lines of the serial console. Only they tell why a kernel has stopped. */
  async consoleTail(): Promise<string> {
    return await must(["tail", "--lines=100", `${this.directory}/console.log`]);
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
  async #start(lan: Realm, realm: Realm, machine: RealMachine): Promise<void> {
    const { image } = machine;
    const disk = `${this.directory}/disk.qcow2`;
    if (!await exists(disk)) {
      await must(["qemu-img", "create", "-q", "-f", "qcow2", "-b", image.disk, "-F", "raw", disk]);
      await Deno.copyFile(image.key, `${this.directory}/key`);
    }
    const { name, address, uuid, machineId } = this.record;
    // systemd strips the quotes. They hide ip= from Debian 13's initramfs, which would wait 180 s for br0.
    const network = `net.ifnames=0 bridge=br0:eth0 "ip=${address}:::255.255.255.0::br0:none"`;
    const identity = `systemd.hostname=${name} systemd.machine_id=${machineId}`;
    const hasOwnTime = machine.clock === "instructions" && this.lab.hosts.length === 1;
    const clock = hasOwnTime || machine.clock === "real" ? [] : await slowClock(CLOCK_SLOWDOWN);
    const parameters = [network, identity, PARAMETERS, ...machine.parameters, ...clock];
    const qemu = [
      ...machine.emulator,
      "-daemonize",
      "-no-user-config",
      "-nodefaults",
      ...["-display", "none", "-serial", `file:${this.directory}/console.log`],
      ...["-name", name, "-uuid", uuid],
      ...["-smp", "1", "-m", "2560"],
      ...["-kernel", image.kernel, "-initrd", image.initramfs],
      ...["-append", `root=/dev/vda rw ${parameters.join(" ")}`],
      ...["-drive", `file=${disk},if=virtio,cache=unsafe`],
      ...["-netdev", `tap,id=lan,ifname=${name},script=no,downscript=no`],
      ...["-device", `virtio-net-pci,netdev=lan,romfile=,mac=${hardwareAddress(address)}`],
      ...["-device", "virtio-rng-pci"],
      ...(hasOwnTime ? OWN_TIME : ["-rtc", `base=${(await this.#labTime()).slice(0, 19)}`]),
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
