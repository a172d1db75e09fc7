// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type CommandOutput, must, run } from "../../../scripts/command.ts";
import { EXECUTABLE } from "../../../scripts/executable.ts";
import { KernelGuest, type KernelGuestOptions } from "../../../scripts/kernel_guest/guest.ts";
import { PLUGIN_CONF } from "../../../scripts/lab/sanlock.ts";
import { QEMU_CONF } from "../../../scripts/lab/services.ts";
import { until } from "../../../scripts/lab/until.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { freePort } from "../../support/free_port.ts";
import { installService, SYSTEMCTL } from "./kernel_service.ts";

/** An emulated processor is slow, more so on a busy machine. */
export const PATIENCE_MS = 15 * 60_000;
export const PORTAL = "192.0.2.1";
export const TARGET = "iqn.2026-01.test.lab:disks";
/** The world-wide name of the drive that both hosts have by NVMe over TCP. */
export const NVME = "uuid.00112233-4455-4677-8899-aabbccddeeff";
const NVME_MIB = 16;
/** Where the executable unpacks its runtime. */
const CACHE = "/var/cache/virtxd";

/** How the world-wide names of the kernel's target begin. The rest is the serial number. */
const LINUX_NAA = "6001405";

/** Where the target has the files behind its LUNs. */
const STORES = "/sys/kernel/config/target/core/fileio_0";

/** A LUN of the iSCSI target. */
interface TargetLun {
  readonly number: number;
  readonly mib: number;
  /** Its world-wide name. */
  readonly name: string;
}

export const POOL_LUN: TargetLun = { number: 1, mib: 64, name: LINUX_NAA + "1".repeat(25) };
/** It takes the place of {@link POOL_LUN} for a while. */
export const SPARE_LUN: TargetLun = { number: 3, mib: 64, name: LINUX_NAA + "3".repeat(25) };
export const FENCED_LUN: TargetLun = { number: 2, mib: 8, name: LINUX_NAA + "2".repeat(25) };
/** Flags of `vm create` for a guest that fits into an emulated host. */
export const SMALL_VM = "--cpus 1 --memory 64MiB --cpu-model maximum";

export const VIRTXD = "/san/bin/virtxd --insecure --listen 0.0.0.0:8080 --domain-type qemu " +
  "--block-devices /dev/disk/by-id/*";

/** Starts what a host runs beside virtxd. The shared directory of the machine is /san, and has /vms. */
const services = (n: number, uuid: string, qemuConf: string) => `
exec >/share/setup.log 2>&1
modprobe -a iscsi_tcp sd_mod crc32c_generic dm_mod
mkdir -p /san /vms /dev/pts /dev/shm /var/log/libvirt/qemu /etc/libvirt /run/sanlock
mount -t devpts devpts /dev/pts
mount -t tmpfs shm /dev/shm
mount -t 9p -o trans=virtio,version=9p2000.L,msize=512000 san /san
mount --bind /san/vms /vms
echo ${uuid.replaceAll("-", "")} > /etc/machine-id
printf '127.0.0.1 localhost\\n192.0.2.1 virt1\\n192.0.2.2 virt2\\n' > /etc/hosts
ip address add 192.0.2.${n}/24 dev eth1; ip link set eth1 up
ip address add 10.0.3.15/24 dev eth2; ip link set eth2 up
/lib/systemd/systemd-udevd --daemon
SYSTEMD_IGNORE_CHROOT=1 udevadm trigger --action=add --subsystem-match=block
echo InitiatorName=iqn.2026-01.test.lab:virt${n} > /etc/iscsi/initiatorname.iscsi
# A busy machine misses the pings. They are only off if both values are 0.
for of in interval timeout; do echo "node.conn[0].timeo.noop_out_$of = 0"; done > /etc/iscsi/iscsid.conf
iscsid
for group in kvm libvirt-qemu sanlock; do groupadd -f $group; done
id libvirt-qemu || useradd -g kvm libvirt-qemu
sanlock daemon -w 0 -l 0 -U root -G root -e ${uuid}
cat > /etc/libvirt/qemu.conf <<'END'
${qemuConf.replace(/^keepalive.*$/gm, "")}
keepalive_interval = -1
lock_manager = "sanlock"
END
printf '${PLUGIN_CONF}' > /etc/libvirt/qemu-sanlock.conf
printf 'host_uuid = "${uuid}"\\nlisten_tls = 0\\nlisten_tcp = 1\\nauth_tcp = "none"\\nauth_unix_rw = "none"
keepalive_interval = -1\\nlog_outputs = "3:file:/share/libvirtd.log"\\n' > /etc/libvirt/libvirtd.conf
sed 's/^exec /exec nice /' /san/emulator.sh > /usr/local/bin/qemu-system-x86_64 # a guest would starve virtxd
chmod 755 /usr/local/bin/qemu-system-x86_64
PATH=/usr/local/bin:$PATH libvirtd --daemon --listen
echo '{"user_event_size_limit": 1024}' > /tmp/serf.json
serf agent -config-file=/tmp/serf.json -node=virt${n} -bind=192.0.2.${n} -profile=wan \\
  -retry-join=192.0.2.${3 - n} -retry-interval=2s >/share/serf.log 2>&1 &
# The first answers take longer than virtxd waits.
virsh --connect=qemu:///system "capabilities; domcapabilities --virttype qemu" >/dev/null`;

/** The kernel's own iSCSI target, since tgt keeps no reservations over a loss of power. */
const ISCSI_TARGET = `
modprobe -a target_core_file iscsi_target_mod
mountpoint -q /sys/kernel/config || mount -t configfs none /sys/kernel/config
mkdir -p /var/target/pr /proc/1/root/var/target/pr # the kernel's threads have another root
group=/sys/kernel/config/target/iscsi/${TARGET}/tpgt_1
mkdir -p $group/np/${PORTAL}:3260
for on in generate_node_acls cache_dynamic_acls; do echo 1 > $group/attrib/$on; done
for off in authentication demo_mode_write_protect; do echo 0 > $group/attrib/$off; done
echo 1 > $group/enable`;

/** A host with Debian's kernel, udev, LVM, open-iscsi, sanlock, libvirt, Serf and the built executable. */
export class KernelHost {
  #service: Promise<void> | undefined;

  constructor(
    readonly name: string,
    readonly guest: KernelGuest,
    /** Where the machine reaches its API. */
    readonly url: string,
    readonly client: string,
    /** Where the machine reaches its libvirt. */
    readonly libvirtUri: string,
  ) {}

  /** What virtxd has logged since its last start. */
  async log(): Promise<string> {
    return await Deno.readTextFile(`${this.guest.share}/virtxd.log`);
  }

  /** Starts virtxd by its unit, and waits until it is ready. */
  async startDaemon(): Promise<void> {
    await (this.#service ??= installService(this.guest, VIRTXD));
    await this.guest.must(`rm -f /share/virtxd.log /share/stop_at; ${SYSTEMCTL} start virtxd`);
    await this.untilReady();
  }

  async untilReady(): Promise<void> {
    await until(
      `virtxd on ${this.name} to be ready`,
      async () => {
        const answer = await fetch(`${this.url}/readyz`, { signal: AbortSignal.timeout(30_000) })
          .catch(() => undefined); // not yet
        await answer?.body?.cancel();
        return answer?.ok || undefined;
      },
      PATIENCE_MS,
      2_000,
    );
  }

  /** Ends virtxd by SIGKILL, and waits until systemd has ended the programs that it had started. */
  async killDaemon(): Promise<void> {
    await this.signalDaemon("KILL");
    await this.guest.must(`until ${SYSTEMCTL} is-failed virtxd; do sleep 1; done`);
  }

  /** Sends a signal to virtxd alone. */
  async signalDaemon(signal: "KILL" | "CONT"): Promise<void> {
    await this.guest.must(`${SYSTEMCTL} kill --kill-who=main --signal=${signal} virtxd`);
  }

  /** Waits until what /readyz tells of this host matches. */
  async tells(pattern: RegExp): Promise<void> {
    let said = "";
    const isTold = async () =>
      pattern.test(said = await (await fetch(`${this.url}/readyz`)).text()) || undefined;
    await until(`/readyz of ${this.name} to tell ${pattern}`, isTold, PATIENCE_MS, 2_000)
      .catch((cause) => assert.fail(`${cause}, but: ${said}`));
  }

  /** Runs a command of the client that makes virtxd halt at a fault point, and does something meanwhile. */
  async haltedAt(point: string, line: string, meanwhile: () => Promise<void>): Promise<CommandOutput> {
    const from = (await this.log()).length;
    await Deno.writeTextFile(`${this.guest.share}/stop_at`, point);
    let ended: CommandOutput | undefined;
    const running = this.run(line).then((output) => ended = output);
    await until(`${this.name} to halt at ${point}`, async () => {
      assert.equal(ended, undefined, `it has not halted at ${point}`);
      return (await this.log()).slice(from).includes("halted at a fault point") || undefined;
    }, PATIENCE_MS);
    await Deno.remove(`${this.guest.share}/stop_at`);
    await meanwhile();
    return await running;
  }

  /** Runs the client on the machine, whatever its exit code. @param line its arguments, split at spaces */
  async run(line: string): Promise<CommandOutput> {
    return await run([this.client, "--server", this.url, ...line.split(" ")], { timeoutMs: PATIENCE_MS });
  }

  /** The same for a command that must succeed. Returns its standard output. */
  async virtx(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(line);
    assert.equal(code, 0, `${line}: ${stderr}${stdout}`);
    return stdout;
  }

  /** Sends a change as a dry run, which must pass. @param request the method and the path */
  async dryRun(request: string, body: unknown = null): Promise<void> {
    const [method = "", path = ""] = request.split(" ");
    const url = new URL(path, this.url);
    url.searchParams.set("dry_run", "true");
    const headers = { "content-type": "application/json" };
    const answer = await fetch(url, { method, headers, body: JSON.stringify(body) });
    assert.equal(answer.status, 204, await answer.text());
  }

  /** Migrates a VM. An emulated host may miss the time that it has for its check, and is then asked again. */
  async migrate(vm: string, to: KernelHost): Promise<void> {
    await until(`${to.name} to take ${vm}`, async () => {
      const { code, stderr } = await this.run(`vm migrate ${vm} --host ${to.name}`);
      if (code !== 0) assert.match(stderr, /Cannot migrate.*(?:timeout|no answer|does not answer)/s);
      return code === 0 || undefined;
    }, PATIENCE_MS);
  }

  /** Repeats a command until it succeeds. It asks the other host, which may miss the time for its answer. */
  async insists(line: string): Promise<void> {
    let last: CommandOutput | undefined;
    await until(line, async () => (last = await this.run(line)).code === 0 || undefined, PATIENCE_MS)
      .catch((cause) => assert.fail(`${cause}: ${last?.stderr}${last?.stdout}`));
  }

  /** Runs a command that must fail for this reason. */
  async refuses(line: string, reason: RegExp): Promise<void> {
    const { code, stdout, stderr } = await this.run(line);
    assert.notEqual(code, 0, `${line}: ${stdout}`);
    assert.match((stderr + stdout).replaceAll(/\s+/g, " "), reason);
  }

  /** Repeats a command until its standard output matches. */
  async shows(line: string, pattern: RegExp): Promise<void> {
    let said = "";
    const isShown = async () => pattern.test(said = (await this.run(line)).stdout) || undefined;
    await until(`${line} to show ${pattern}`, isShown, PATIENCE_MS, 2_000)
      .catch((cause) => assert.fail(`${cause}, but: ${said}`));
  }
}

/**
 * Two {@link KernelHost}s in one cluster with leases. They share /vms, an NVMe drive, and the LUNs of an
 * iSCSI target, which the first one runs. Only virtxd runs under systemd.
 */
export class KernelHosts implements AsyncDisposable {
  private constructor(
    readonly one: KernelHost,
    readonly two: KernelHost,
    /** The directory of the machine that has /vms and the files behind the LUNs. */
    readonly directory: string,
    private readonly held: AsyncDisposableStack,
  ) {}

  /** Boots the hosts. virtxd does not run yet. They always have the packages open-iscsi and lvm2. */
  static async boot(
    { packages = [], clockSlowdown = 1 }: Pick<KernelGuestOptions, "packages" | "clockSlowdown"> = {},
  ): Promise<KernelHosts> {
    await using held = new AsyncDisposableStack();
    const directory = await Deno.makeTempDir({ prefix: "virtxd-san-" });
    held.defer(() => Deno.remove(directory, { recursive: true }));
    await Deno.mkdir(`${directory}/vms/ds`, { recursive: true });
    await Deno.copyFile(`${ROOT}/scripts/lab/emulator.sh`, `${directory}/emulator.sh`);
    const client = `${directory}/virtx`;
    const boot = async (n: number) => {
      const [name, port] = [`virt${n}`, freePort()];
      const libvirtPort = freePort();
      const forwards = `hostfwd=tcp:127.0.0.1:${port}-:8080,hostfwd=tcp:127.0.0.1:${libvirtPort}-:16509`;
      const end = (side: string, of: number) => `${side}.type=unix,${side}.path=${directory}/cable${of}`;
      const guest = await KernelGuest.boot({
        name,
        packages: ["open-iscsi", "lvm2", ...packages],
        clockSlowdown,
        memoryMiB: 2_048,
        qemu: [
          ...["-virtfs", `local,mount_tag=san,path=${directory},security_model=none,multidevs=remap`],
          ...["-netdev", `dgram,id=cable,${end("local", n)},${end("remote", 3 - n)}`],
          ...["-device", `virtio-net-pci,netdev=cable,romfile=,mac=52:54:00:00:01:0${n}`],
          ...["-netdev", `user,id=api,net=10.0.3.0/24,restrict=on,${forwards}`],
          ...["-device", `virtio-net-pci,netdev=api,romfile=,mac=52:54:00:00:02:0${n}`],
        ],
      });
      return new KernelHost(
        name,
        held.use(guest),
        `http://127.0.0.1:${port}`,
        client,
        `qemu+tcp://127.0.0.1:${libvirtPort}/system`,
      );
    };
    const [one, two] = [await boot(1), await boot(2)];
    return new KernelHosts(one, two, directory, held.move());
  }

  /** Starts the services of both hosts, the iSCSI target, and virtxd. @param script runs before virtxd */
  async start(script: string = ""): Promise<void> {
    const { one, two } = this;
    await this.startServices();
    await one.guest.must(ISCSI_TARGET);
    for (const { guest } of [one, two]) await guest.must(script);
    await this.install();
    await one.startDaemon();
    await two.startDaemon();
    await this.agreed();
  }

  /** Starts what the hosts run beside virtxd. */
  async startServices(qemuConf = QEMU_CONF): Promise<void> {
    const hosts = [this.one, this.two];
    await Promise.all(
      hosts.map(({ guest }, at) => guest.must(services(at + 1, crypto.randomUUID(), qemuConf))),
    );
  }

  /** Gives the hosts the executable. The machine unpacks it for them, since that takes minutes in a guest. */
  async install(): Promise<void> {
    const { one, two, directory } = this;
    await must(["mkdir", "-p", "-m", "700", CACHE, `${directory}/cache`, `${directory}/bin`]);
    for (const name of ["virtx", "virtxd"]) await Deno.copyFile(EXECUTABLE, `${directory}/bin/${name}`);
    // Other executables would remove this one from the cache of the machine.
    const inside = `mount --bind ${directory}/cache ${CACHE} && exec ${directory}/bin/virtx "$@"`;
    await Deno.writeTextFile(one.client, `#!/bin/sh\nexec unshare --mount sh -c '${inside}' sh "$@"\n`, {
      mode: 0o700,
    });
    await must([one.client, "--version"], { timeoutMs: PATIENCE_MS });
    const copy = `mkdir -p ${CACHE}; mount -t tmpfs -o mode=700 cache ${CACHE}; cp -a /san/cache/. ${CACHE}`;
    await Promise.all([one, two].map(({ guest }) => guest.must(copy)));
  }

  /** Waits until each host knows that the other one is in order. */
  async agreed(): Promise<void> {
    for (const host of [this.one, this.two]) await host.shows("host list", /virt1 +active[^]*virt2 +active/);
  }

  /** Adds a LUN to the target. It is full of old data, and its file is lun<number> in {@link directory}. */
  async addLun({ number: lun, mib, name }: TargetLun, { isMapped = true } = {}): Promise<void> {
    await Deno.writeFile(`${this.directory}/lun${lun}`, new Uint8Array(mib << 20).fill(1));
    const serial = name.slice(LINUX_NAA.length);
    await this.one.guest.must(`
      store=${STORES}/lun${lun}
      mkdir -p $store
      echo fd_dev_name=/san/lun${lun},fd_dev_size=${mib << 20} > $store/control
      echo 1 > $store/enable
      echo 0 > $store/attrib/max_write_same_len # it would write each sector by itself, for minutes
      echo ${serial} > $store/wwn/vpd_unit_serial`);
    if (isMapped) await this.mapLun(lun, lun);
  }

  /** Has the target show another LUN under a number, or none. The hosts are not told. */
  async mapLun(at: number, lun: number | undefined): Promise<void> {
    await this.one.guest.must(`
      mapped=/sys/kernel/config/target/iscsi/${TARGET}/tpgt_1/lun/lun_${at}
      mkdir -p $mapped
      rm -f $mapped/lun
      ${lun === undefined ? "" : `ln -s ${STORES}/lun${lun} $mapped/lun`}`);
  }

  /**
   * Gives both hosts a drive of the kernel's NVMe target. Its file is nvme in {@link directory}. The drive
   * that QEMU emulates will not do: Linux distrusts its identifiers, so it has no world-wide name.
   */
  async addNvme(): Promise<void> {
    await Deno.writeFile(`${this.directory}/nvme`, new Uint8Array(NVME_MIB << 20).fill(1));
    await this.one.guest.must(`
      modprobe -a loop nvmet_tcp
      cd /sys/kernel/config/nvmet
      mkdir -p subsystems/lab/namespaces/1 ports/1
      echo 1 > subsystems/lab/attr_allow_any_host
      losetup --find --show /san/nvme > subsystems/lab/namespaces/1/device_path
      echo ${NVME.slice("uuid.".length)} > subsystems/lab/namespaces/1/device_uuid
      echo 1 > subsystems/lab/namespaces/1/enable
      echo ipv4 > ports/1/addr_adrfam; echo tcp > ports/1/addr_trtype
      echo ${PORTAL} > ports/1/addr_traddr; echo 4420 > ports/1/addr_trsvcid
      ln -s "$PWD/subsystems/lab" ports/1/subsystems/lab`);
    const connect = `modprobe nvme_tcp
      echo transport=tcp,traddr=${PORTAL},trsvcid=4420,nqn=lab,keep_alive_tmo=600 > /dev/nvme-fabrics`;
    await Promise.all([this.one, this.two].map(({ guest }) => guest.must(connect)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.held.disposeAsync();
  }
}
