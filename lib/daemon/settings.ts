// SPDX-License-Identifier: GPL-2.0-or-later
import { LOG_LEVELS } from "../diagnostics/log.ts";
import { DEFAULT_IO_TIMEOUT_S, LEASE_MODES } from "../model/lease.ts";
import {
  absolutePath,
  choice,
  duration,
  integer,
  list,
  listenAddress,
  optional,
  switchType,
  text,
  type ValueType,
} from "./value_types.ts";

/** The configuration file that is read if no other is given. It does not have to exist. */
export const DEFAULT_CONFIG_PATH = "/etc/virtxd/virtxd.toml";

/** The group that may use the socket, if the host has it. */
export const DEFAULT_SOCKET_GROUP = "virtx";

/** The sections of the help, in order. */
export const SETTING_GROUPS = {
  listening: "Listening",
  cluster: "The cluster",
  virtualization: "Virtual machines and their host",
  storage: "Storage",
  operation: "Logging and life cycle",
} as const;
export type SettingGroup = keyof typeof SETTING_GROUPS;

/** A setting. */
export interface Setting<T> {
  readonly group: SettingGroup;
  readonly type: ValueType<T>;
  readonly default: NoInfer<T>;
  readonly help: string;
}

function setting<const T>(description: Setting<T>): Setting<T> {
  return description;
}

/**
 * All settings: the single source of flags, environment variables, keys of the configuration file, defaults
 * and help. The first three are derived from the names here, see {@link spellings}.
 */
export const SETTINGS = {
  listen: setting({
    group: "listening",
    type: list(listenAddress),
    default: [],
    help:
      "Also serve the API at these addresses: by TLS to those who have a token, which needs virtxd init or join; " +
      "otherwise by plain HTTP, which needs --insecure, also on loopback.",
  }),
  tlsMinimum: setting({
    group: "listening",
    type: choice("1.2", "1.3"),
    default: "1.2",
    help:
      "The lowest version of TLS at the addresses of --listen. With 1.3, requests there take more of the CPU.",
  }),
  tlsCertificate: setting({
    group: "listening",
    type: optional(absolutePath),
    default: null,
    help: "A PEM file with your own certificate chain for --listen, for DNS names other than the host's. " +
      "It is reloaded when it changes.",
  }),
  tlsKey: setting({
    group: "listening",
    type: optional(absolutePath),
    default: null,
    help: "The private key of --tls-certificate, unless that file has it.",
  }),
  clientCa: setting({
    group: "listening",
    type: optional(absolutePath),
    default: null,
    help: "A file with the CAs whose client certificates can replace tokens (virtx token create " +
      "--certificate). It implies --tls-minimum 1.3.",
  }),
  hostPort: setting({
    group: "listening",
    type: integer(1, 65_535),
    default: 8_443,
    help: "The port for the other hosts of a secured cluster, at the IP addresses of --listen.",
  }),
  socket: setting({
    group: "listening",
    type: optional(absolutePath),
    default: "/run/virtxd/virtxd.sock",
    help: "Serve this unix socket below /run/virtxd. Whoever may open it controls all VMs.",
  }),
  socketGroup: setting({
    group: "listening",
    type: optional(text("name", "a group's name", /^[A-Za-z_][A-Za-z0-9_.-]{0,31}$/)),
    default: DEFAULT_SOCKET_GROUP,
    help: "The group that may open the socket, besides root. The default applies if the group exists.",
  }),
  insecure: setting({
    group: "listening",
    type: switchType,
    default: false,
    help: "Let everybody who can reach an address of --listen control all VMs, without a password.",
  }),
  serfRpc: setting({
    group: "cluster",
    type: optional(listenAddress),
    default: { hostname: "127.0.0.1", port: 7373 },
    help: "The RPC address of this host's Serf agent (its rpc_addr); none: a single host without a cluster.",
  }),
  serfKeyFile: setting({
    group: "cluster",
    type: optional(absolutePath),
    default: null,
    help: "A file with the key of the Serf agent (its rpc_auth).",
  }),
  libvirtUri: setting({
    group: "virtualization",
    type: text("uri", "a libvirt connection URI such as qemu:///system", /^[a-z][a-z0-9+]*:\/\/\S*$/),
    default: "qemu:///system",
    help: "The hypervisor to manage: qemu:///system, or test:///default to try virtxd out.",
  }),
  domainType: setting({
    group: "virtualization",
    type: choice("auto", "kvm", "qemu"),
    default: "auto",
    help: "Run VMs with KVM or by emulation (qemu); auto: with KVM if the host has it.",
  }),
  sampleInterval: setting({
    group: "virtualization",
    type: duration(1_000, 3_600_000),
    default: 15_000,
    help: "How often the resource use of the host and its VMs is measured.",
  }),
  metricsLabels: setting({
    group: "virtualization",
    type: list(text("field", "the name of a custom field", /^[^\0,]{1,64}$/)),
    default: [],
    help: "Custom fields of VMs that /metrics shows as labels of virtxd_vm_info.",
  }),
  blockDevices: setting({
    group: "storage",
    type: list(
      text(
        "/dev/path",
        "a path below /dev, or iscsi://portal/target/lun",
        /^\/dev(\/(?!\.{1,2}(\/|$))[^\0,/]+)+$|^iscsi:\/\/[\w.:[\]-]+\/[\w.:*-]+\/[\d*]+$/,
      ),
    ),
    default: [],
    help:
      "Block devices and iSCSI LUNs that VMs may use as disks on this host; * matches any name. For all hosts: virtx storage allow.",
  }),
  leases: setting({
    group: "storage",
    type: choice(...LEASE_MODES),
    default: "auto",
    help:
      "Run guests under leases of sanlock; auto: once libvirt has sanlock as its lock manager, and from " +
      "then on; off: a VM loses its leases at its next start here.",
  }),
  leaseIoTimeout: setting({
    group: "storage",
    type: integer(1, 120),
    default: DEFAULT_IO_TIMEOUT_S,
    help: "sanlock's io_timeout in seconds. The first host that uses leases sets it for the cluster.",
  }),
  haColdStart: setting({
    group: "storage",
    type: duration(0, 86_400_000),
    default: 120_000,
    help:
      "After a power cut of all hosts, how long to wait for the others before their VMs are started here.",
  }),
  wipeLuns: setting({
    group: "storage",
    type: switchType,
    default: false,
    help:
      "Wipe a LUN that a VM gets with a provisioning, as openSUSE/virtx does: thin discards, thick writes " +
      "zeros.",
  }),
  provisionConcurrency: setting({
    group: "storage",
    type: integer(1, 64),
    default: 2,
    help: "How many disks are copied at the same time. Short jobs have their own queues of this size.",
  }),
  provisionTimeout: setting({
    group: "storage",
    type: duration(1_000, 86_400_000),
    default: 3_600_000,
    help: "How long creating, copying or merging a disk may make no progress before it fails.",
  }),
  subclusters: setting({
    group: "storage",
    type: switchType,
    default: true,
    help: "Create thin qcow2 disks and overlays with subclusters, which make small first writes cheap.",
  }),
  trashHours: setting({
    group: "storage",
    type: integer(0, 8_760),
    default: 24,
    help: "Trash retention: hours for which deleted disks can be restored; 0: no trash.",
  }),
  imageMirror: setting({
    group: "storage",
    type: optional(
      text(
        "url",
        "an http or https URL without credentials or a query",
        /^https?:\/\/[\w.:[\]-]+(\/[^\s?#]*)?$/,
      ),
    ),
    default: null,
    help: "Where virtx launch downloads distributions: URL/HOST/PATH replaces https://HOST/PATH.",
  }),
  logLevel: setting({
    group: "operation",
    type: choice(...LOG_LEVELS),
    default: "info",
    help: "Minimum severity to log: debug, info, warn or error. SIGUSR1 switches debug on and off.",
  }),
  logFormat: setting({
    group: "operation",
    type: choice("auto", "text", "json"),
    default: "auto",
    help: "The format of the log on standard error; auto: text on a terminal, JSON otherwise.",
  }),
  auditRequired: setting({
    group: "operation",
    type: switchType,
    default: false,
    help: "Refuse changes that cannot be recorded in the audit log, for example because the disk is full.",
  }),
  rebalanceInterval: setting({
    group: "operation",
    type: duration(0, 86_400_000),
    default: 0,
    help: "How often this host migrates VMs as virtx cluster rebalance would; 0s: never.",
  }),
  rebalanceMoves: setting({
    group: "operation",
    type: integer(1, 100),
    default: 2,
    help: "How many VMs it may move each time.",
  }),
  shutdownTimeout: setting({
    group: "operation",
    type: duration(0, 3_600_000),
    default: 30_000,
    help: "How long running requests and operations may continue after SIGTERM.",
  }),
  guestShutdownTimeout: setting({
    group: "operation",
    type: duration(0, 1_500_000),
    default: 300_000,
    help: "How long all guests together have to shut down when their host does. The rest are then " +
      "powered off. Set it in the file: virtxd-guests.service does not see the daemon's flags.",
  }),
};

export type SettingName = keyof typeof SETTINGS;
type ValueOf<S> = S extends Setting<infer T> ? T : never;

/** A value for each setting. Times are in milliseconds. */
export type Config = { readonly [N in SettingName]: ValueOf<(typeof SETTINGS)[N]> };

/** In the order of the help. */
export const SETTING_NAMES = Object.keys(SETTINGS) as readonly SettingName[];

/** A setting that no longer exists. It only causes a warning, so that a host that has it still starts. */
export const RETIRED_SETTING = spellings("compat");

/** The spellings of a name: `logLevel` is --log-level, VIRTXD_LOG_LEVEL, and log-level in the file. */
export function spellings(name: string): { key: string; flag: string; variable: string } {
  const key = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  return { key, flag: `--${key}`, variable: `VIRTXD_${key.toUpperCase().replaceAll("-", "_")}` };
}

/** The setting without the type of its value, for code that treats all settings alike. */
export function settingOf(name: SettingName): Setting<unknown> {
  return SETTINGS[name] as Setting<unknown>;
}
