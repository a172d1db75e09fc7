// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `lab`: real hosts on one machine, each with its own libvirtd and Serf agent, as network, mount and PID
 * namespaces.
 *
 *     deno task lab up --hosts 3
 *     deno task lab exec virt1 virsh list
 *     deno task lab down
 */
import { parseArgs } from "node:util";
import { guestImage } from "./guest/image.ts";
import { allowNetworkAgent } from "./lab/bare_host.ts";
import { Ceph } from "./lab/ceph.ts";
import type { LabHost } from "./lab/host.ts";
import { Lab, type LabOptions } from "./lab/lab.ts";
import { RealHost } from "./lab/real_host.ts";
import { statusReport } from "./lab/report.ts";
import { labNames, type Platform, PLATFORMS } from "./lab/state.ts";
import { ensurePackages, FRESH_ROOT_PACKAGES } from "./packages.ts";
import { ROOT } from "./paths.ts";
import { print, printedProgress, seconds } from "./progress.ts";
import { throughSudo } from "./root.ts";

const USAGE = `deno task lab COMMAND [--name LAB]

  up [--hosts N] [--sites N] [--insecure] [--real] [--sanlock] [--watchdog] [--ceph] [--time-scale FACTOR]
     [--platform kvm|selinux|arm64|san|zfs]
                                      starts a lab, adds hosts to it, or repairs it. The hosts are a secure
                                      cluster of the virtxd that deno task build has made; with --insecure
                                      they have only libvirt and Serf, which let everybody in. With --real
                                      they are not namespaces but virtual machines with Debian's own kernel
                                      and systemd; without KVM they take minutes to boot. With --sanlock
                                      they have sanlock, for leases; --watchdog adds an emulated watchdog.
                                      --ceph starts a Ceph cluster, and adds its pool rbd://vms. With
                                      --time-scale 0.2, virtxd polls and retries five times as often. With
                                      --sites 2, virt1 and virt2 are two clusters that share no storage.
                                      --platform makes real hosts with Debian 13 and an emulated KVM, or
                                      with an empty disk for GFS2 (san) or ZFS
  page                                prints the address of a secure lab's web page and a token for it, and
                                      adds a small Linux as an image for new VMs
  down [--all]                        ends a lab, or all of them, and removes their files
  status                              shows what runs
  exec HOST PROGRAM [ARGUMENTS]       runs a program on a host
  logs HOST [--lines N] [--follow]    shows the logs of libvirtd, QEMU, Serf and virtxd on a host`;

/** The name of the lab's guest among the images. */
const IMAGE = "tiny-linux";

/** Logs of a host, by what writes them. */
const LOGS = [
  "/var/log/libvirt/libvirtd.log",
  "/var/log/libvirt/qemu",
  "/var/log/sanlock.log",
  "/var/log/serf.log",
  "/var/log/virtxd.log",
];

/** A lab that must be there. */
async function theLab(name: string): Promise<Lab> {
  const lab = await Lab.find(name);
  if (lab) return lab;
  throw new Error(`There is no lab "${name}"; start it with: deno task lab up --name ${name}`);
}

/** Runs a program with this terminal as its own. */
async function inTerminal(argv: readonly string[]): Promise<number> {
  const [program = "", ...args] = argv;
  const options = { args, stdin: "inherit", stdout: "inherit", stderr: "inherit" } as const;
  return (await new Deno.Command(program, options).spawn().status).code;
}

async function up(options: Omit<LabOptions, "progress">, hasCeph: boolean): Promise<void> {
  const begin = performance.now();
  await ensurePackages(printedProgress, options.real ? FRESH_ROOT_PACKAGES : []);
  const lab = await Lab.up({ ...options, progress: printedProgress });
  if (lab.record.bare && !lab.record.real) await Promise.all(lab.hosts.map(allowNetworkAgent));
  if (hasCeph) {
    const { url, key } = (await printedProgress.step("Ceph", () => Ceph.ofLab(lab.record))).login;
    if (options.secure) await lab.host("virt1").exec(["virtx", "storage", "add", url], { stdin: key });
  }
  print(
    `Lab ${lab.name} is up with ${lab.hosts.length} host(s) after ${seconds(performance.now() - begin)}\n`,
  );
}

/** Prepares all that somebody needs to try the page. */
async function page(lab: Lab): Promise<void> {
  const host = lab.host("virt1");
  if (!(await host.exec(["virtx", "image", "list", "--output", "name"])).split("\n").includes(IMAGE)) {
    const path = `/vms/ds/${IMAGE}.qcow2`;
    await host.install(await guestImage(`${ROOT}/.lab/cache`, printedProgress), path);
    await host.exec(["virtx", "image", "add", IMAGE, path]);
  }
  const name = `visitor-${Date.now().toString(36)}`;
  const token = await host.exec(["virtx", "token", "create", name, "--role", "admin", "--expires", "1d"]);
  print(`Open https://${host.address}:8080/ and sign in with\n\n  ${token.trim()}\n\n`);
  print("The browser warns first, because the lab has a certificate authority of its own.\n");
}

async function down(names: readonly string[]): Promise<void> {
  for (const name of names) await printedProgress.step(`Lab ${name}: down`, () => Lab.down(name));
}

async function status(names: readonly string[]): Promise<void> {
  if (names.length === 0) print("There is no lab\n");
  for (const name of names) {
    const lab = await Lab.find(name);
    if (lab) print(statusReport(lab.record, await Promise.all(lab.hosts.map((host) => host.status()))));
    else print(`Lab ${name}: not there, or only begun\n`);
  }
}

async function exec(host: LabHost, argv: readonly string[]): Promise<void> {
  const words = argv[0] === "--" ? argv.slice(1) : argv;
  if (words.length === 0) throw new Error("exec needs a command");
  Deno.exitCode = await inTerminal(
    await host.command([`TERM=${Deno.env.get("TERM") ?? "dumb"}`, ...words]),
  );
}

async function logs(host: LabHost, lines: number, follow: boolean): Promise<void> {
  if (host instanceof RealHost) {
    const journal = ["journalctl", `--lines=${lines}`, ...follow ? ["--follow"] : []];
    Deno.exitCode = await inTerminal(await host.command(journal));
    return;
  }
  const found = await host.run(["find", ...LOGS, "-name", "*.log", "-size", "+0"]);
  const files = found.stdout.split("\n").filter((file) => file !== "");
  if (files.length === 0) return print(`There is nothing yet in the logs of ${host.name}\n`);
  const options = [`--lines=${lines}`, ...follow ? ["--follow=name"] : []];
  Deno.exitCode = await inTerminal(await host.command(["tail", "--verbose", ...options, ...files]));
}

function integer(text: string): number {
  if (!/^\d+$/.test(text)) throw new Error(`"${text}" is not a number`);
  return Number(text);
}

function timeScaleOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (Number(text) > 0 && Number(text) <= 1) return Number(text);
  throw new Error(`--time-scale takes a number above 0 and at most 1, not "${text}"`);
}

function platformOf(text: string | undefined): Platform | undefined {
  const platform = PLATFORMS.find((name) => name === text);
  if (text === platform) return platform;
  throw new Error(`--platform takes one of ${PLATFORMS.join(", ")}, not "${text}"`);
}

/** Makes the arguments of the program that `exec` runs positional, whatever they look like. */
function protectProgram(args: readonly string[]): string[] {
  const host = args.findIndex((arg, i) => !arg.startsWith("-") && args[i - 1] !== "--name");
  return host < 0 ? [...args] : args.toSpliced(host, 0, "--");
}

/** Parses the command line and runs the command. */
async function main([command = "", ...args]: readonly string[]): Promise<void> {
  const { values, positionals: [hostName = "", ...argv] } = parseArgs({
    args: command === "exec" ? protectProgram(args) : args,
    allowPositionals: true,
    options: {
      name: { type: "string" },
      hosts: { type: "string", default: "1" },
      sites: { type: "string" },
      insecure: { type: "boolean", default: false },
      real: { type: "boolean", default: false },
      platform: { type: "string" },
      sanlock: { type: "boolean", default: false },
      watchdog: { type: "boolean", default: false },
      ceph: { type: "boolean", default: false },
      "time-scale": { type: "string" },
      all: { type: "boolean", default: false },
      lines: { type: "string", default: "40" },
      follow: { type: "boolean", default: false },
    },
  });
  const { name = "lab", sanlock, watchdog } = values;
  const platform = platformOf(values.platform);
  const host = async () => (await theLab(name)).host(hostName);
  switch (command) {
    case "up":
      return await up({
        name,
        hosts: integer(values.hosts),
        sites: values.sites === undefined ? undefined : integer(values.sites),
        secure: !values.insecure,
        real: values.real || platform !== undefined,
        platform,
        sanlock,
        watchdog,
        timeScale: timeScaleOf(values["time-scale"]),
      }, values.ceph);
    case "page":
      return await page(await theLab(name));
    case "down":
      return await down(values.all ? await labNames() : [name]);
    case "status":
      return await status(values.name === undefined ? await labNames() : [name]);
    case "exec":
      return await exec(await host(), argv);
    case "logs":
      return await logs(await host(), integer(values.lines), values.follow);
    default:
      throw new Error(USAGE);
  }
}

if (import.meta.main) {
  try {
    const code = await throughSudo(import.meta.url);
    if (code === undefined) await main(Deno.args);
    else Deno.exitCode = code;
  } catch (error) {
    print(`${error instanceof Error ? error.message : error}\n`);
    Deno.exitCode = 1;
  }
}
