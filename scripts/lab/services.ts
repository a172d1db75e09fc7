// SPDX-License-Identifier: GPL-2.0-or-later
import { exists } from "../files.ts";
import { IS_MODULAR, MODULAR_DAEMONS, MODULAR_UNITS } from "./packaging.ts";
import { DRIVERS } from "./rootfs.ts";
import { SHARED_STORAGE } from "./shared_storage.ts";
import { clusterOf, type HostRecord, type LabRecord } from "./state.ts";
import { until } from "./until.ts";

/** The services of each lab host: its own libvirtd and Serf agent, with the settings that a lab needs. */

/** The access to a host that its services need. */
export interface ServiceHost {
  readonly record: HostRecord;
  /** The host's / as a directory of the machine, even while the host is down. Only for /etc and /var. */
  readonly disk: string;
  /** Runs a program on the host; fails unless it succeeds. */
  exec(argv: readonly string[]): Promise<string>;
}

/** Serf's RPC address on every host. */
export const SERF_RPC = "127.0.0.1:7373";

/**
 * Connections to peers that do not answer for 8 s are closed. libvirt's default is 30 s, during which a
 * broken link goes unnoticed.
 */
const KEEPALIVE = `
keepalive_interval = 2
keepalive_count = 3
`;

/** @param tls whether the host has certificates; without them libvirtd would not start */
const LIBVIRTD_CONF = (host: HostRecord, tls: boolean) => `
host_uuid = "${host.uuid}"
listen_tls = ${tls ? 1 : 0}
tls_no_sanity_certificate = 1
listen_tcp = 1
auth_tcp = "none"
auth_unix_ro = "none"
auth_unix_rw = "none"
log_outputs = "2:file:/var/log/libvirt/libvirtd.log"
${KEEPALIVE.trim()}
`;

/**
 * QEMU runs without security driver, cgroups and private /dev: the lab host isolates it and provides none of
 * these. There are no core files either: sudo lowers the limit for them, and root may not raise it again in a
 * container.
 */
export const QEMU_CONF = `
user = "root"
group = "root"
dynamic_ownership = 0
remember_owner = 0
security_driver = "none"
namespaces = []
cgroup_controllers = []
max_core = 0
stdio_handler = "file"
${KEEPALIVE.trim()}
`;

/**
 * Makes libvirt ask a new QEMU for the features of its CPU with two commands instead of one per feature.
 * QEMU reads commands byte by byte, so those hundreds take most of the CPU time of a small guest's start.
 * The short answer only lacks the features in model-specific registers, which matter under KVM alone.
 */
export const SHORT_CPU_QUERY = 'capability_filters = ["cpu-unavailable-features"]\n';

/**
 * The network "default" is the host's bridge, so that libvirt needs neither dnsmasq nor a firewall for it.
 */
const DEFAULT_NETWORK = `
<network>
  <name>default</name>
  <uuid>00000000-0000-4000-8000-000000000001</uuid>
  <forward mode="bridge"/>
  <bridge name="br0"/>
</network>
`;

/** Writes the host's settings. Changes take effect at the next start of the service. */
export async function configureServices(host: ServiceHost, lab: LabRecord): Promise<void> {
  const networks = `${host.disk}/etc/libvirt/qemu/networks`;
  await Deno.mkdir(`${networks}/autostart`, { recursive: true });
  await Deno.mkdir(`${host.disk}/etc/serf`, { recursive: true });
  const certificate = await Deno.lstat(`${host.disk}/etc/pki/libvirt/servercert.pem`).catch(() => undefined);
  const libvirtd = LIBVIRTD_CONF(host.record, certificate !== undefined).trimStart();
  for (const daemon of IS_MODULAR ? MODULAR_DAEMONS : ["libvirtd"]) {
    await Deno.writeTextFile(`${host.disk}/etc/libvirt/${daemon}.conf`, libvirtd);
  }
  const qemu = `${host.disk}/etc/libvirt/qemu.conf`;
  // What virtxd's setup has added there lasts, as on a real host.
  if (!(lab.bare && await exists(qemu))) {
    await Deno.writeTextFile(qemu, QEMU_CONF.trimStart() + SHORT_CPU_QUERY);
  }
  await Deno.writeTextFile(`${networks}/default.xml`, DEFAULT_NETWORK.trimStart());
  await Deno.remove(`${networks}/autostart/default.xml`).catch(() => {}); // it does not exist the first time
  await Deno.symlink("/etc/libvirt/qemu/networks/default.xml", `${networks}/autostart/default.xml`);
  if (lab.bare) return;
  if (IS_MODULAR) await enableProxySockets(host, ["admin", "tcp", ...certificate ? ["tls"] : []]);
  const agent = {
    node_name: host.record.name,
    bind: host.record.address,
    rpc_addr: SERF_RPC,
    user_event_size_limit: 1024, // protocol.md §2
    retry_join: clusterOf(lab, host.record).filter((other) => other.name !== host.record.name).map((other) =>
      other.address
    ),
    retry_interval: "1s",
  };
  await Deno.writeTextFile(`${host.disk}/etc/serf/agent.json`, JSON.stringify(agent, undefined, 2) + "\n");
}

/** With socket activation, units decide where libvirt listens, and its settings do not. */
async function enableProxySockets(host: ServiceHost, kinds: readonly string[]): Promise<void> {
  const wants = `${host.disk}/etc/systemd/system/multi-user.target.wants`;
  await Deno.mkdir(wants, { recursive: true });
  for (const kind of kinds) await Deno.writeTextFile(`${wants}/virtproxyd-${kind}.socket`, "");
}

/** The text of /etc/hosts: every host of the lab by name. */
export function hostsFile(lab: LabRecord): string {
  const lines = ["127.0.0.1 localhost", ...lab.hosts.map((other) => `${other.address} ${other.name}`)];
  return lines.join("\n") + "\n";
}

/** Starts libvirtd, or the modular daemons, unless it runs, and waits until it answers. */
export async function startLibvirtd(host: ServiceHost): Promise<void> {
  // libvirtd goes into the background when it listens.
  const args = ["--daemon", "--listen", "--pid-file=/run/libvirtd.pid"];
  const start = startStop("start", "libvirtd", [
    "--oknodo",
    "--startas",
    "/usr/sbin/libvirtd",
    "--",
    ...args,
  ]);
  const variables = [
    `LD_PRELOAD=/usr/local/lib/${SHARED_STORAGE}`,
    `LIBVIRT_DRIVER_DIR=/usr/local/${DRIVERS}`,
  ];
  await host.exec(IS_MODULAR ? [MODULAR_UNITS, "boot"] : ["env", ...variables, ...start]);
  await until(`libvirtd on ${host.record.name} to answer`, async () => {
    try {
      return await host.exec(["virsh", "--connect=qemu:///system", "uri"]);
    } catch {
      return undefined;
    }
  }, 120_000);
}

/** Starts the Serf agent unless it runs, and waits until it answers. */
export async function startSerf(host: ServiceHost): Promise<void> {
  await host.exec(startDaemon("serf", ["/usr/bin/serf", "agent", "-config-file=/etc/serf/agent.json"]));
  await until(`the Serf agent on ${host.record.name} to answer`, async () => {
    try {
      return await host.exec(["serf", "info", `-rpc-addr=${SERF_RPC}`]);
    } catch {
      return undefined;
    }
  }, 120_000);
}

/** Returns the names of the hosts that a host's agent considers alive. */
export async function aliveMembers(host: ServiceHost): Promise<string[]> {
  const filter = ["-status=alive", "-format=json", `-rpc-addr=${SERF_RPC}`];
  const answer = JSON.parse(await host.exec(["serf", "members", ...filter])) as {
    members: { name: string }[];
  };
  return answer.members.map((member) => member.name);
}

/**
 * Returns the command that starts a program in the background, unless it is running already. Its output goes
 * to /var/log/<name>.log, its pid to /run/<name>.pid.
 * @param argv with the full path of the program
 */
export function startDaemon(name: string, [program = "", ...args]: readonly string[]): string[] {
  const background = ["--background", "--make-pidfile", "--output", `/var/log/${name}.log`];
  return startStop("start", name, ["--oknodo", ...background, "--startas", program, "--", ...args]);
}

/** Returns the command that stops such a program: with SIGTERM, and after 30 s with SIGKILL. */
export function stopDaemon(name: string): string[] {
  if (IS_MODULAR && name === "libvirtd") return [MODULAR_UNITS, "halt"];
  return startStop("stop", name, ["--oknodo", "--remove-pidfile", "--retry", "TERM/30/KILL/5"]);
}

/** Returns the command that succeeds if such a program is running. */
export function daemonStatus(name: string): string[] {
  return startStop("status", name, []);
}

/**
 * start-stop-daemon(8). Programs are only identified by their pid file, because a launcher may become another
 * program. /run is empty when a host starts.
 */
function startStop(action: "start" | "stop" | "status", name: string, options: readonly string[]): string[] {
  return ["start-stop-daemon", `--${action}`, "--quiet", "--pidfile", `/run/${name}.pid`, ...options];
}
