// SPDX-License-Identifier: GPL-2.0-or-later
import { EXTRA_IPS_MAX, NIC_GROUPS_MAX } from "../../model/network.ts";
import { WipeModeSchema, WipeRateSchema } from "../../wire/luns.ts";
import { GUARDS } from "../../model/lease.ts";
import { Force, ForceAfter, StartAfterwards, StopOptionsSchema } from "./workflows.ts";
import { EffectsSchema } from "../../wire/effects.ts";
import * as z from "../../wire/zod.ts";
import {
  DiskBus,
  DiskDevice,
  DiskManagement,
  DiskProvisioning,
  Firmware,
  MigrationState,
  MigrationType,
  NetModel,
  NetType,
  Runstate,
} from "../../model/enums.ts";
import {
  CUSTOM_FIELDS_MAX,
  CUSTOM_NAME_MAX,
  CUSTOM_VALUE_MAX,
  DESCRIPTION_MAX,
  DISK_MAX_MIB,
  EXTRA_DISKS_MAX,
  MEMORY_MAX_MIB,
  NAME_MAX,
  NETS_MAX,
  VCPUS_MAX,
  VLAN_MAX,
} from "../../model/limits.ts";
import { CLOUD_INIT_ITEMS_MAX } from "../../model/definition/cloud_init.ts";
import { WATCHDOG_ACTIONS } from "../../model/guest_watchdog.ts";
import { AIO_MODES, DISK_CACHES } from "../../model/hardware.ts";
import { IO_ERROR_POLICIES } from "../../model/io_error_policy.ts";
import { APPLY_MODES } from "../../model/live_edit.ts";
import { normaliseVmdef } from "../../model/definition/normalise.ts";
import { RECORDED_OPERATIONS } from "../../model/operation.ts";
import { diskPathSchema } from "../../model/storage/disk_ref.ts";
import * as model from "../../model/vm.ts";
import { HostStateSchema } from "../../wire/hosts.ts";
import {
  enumeration,
  flag,
  hostWish,
  int16,
  int32,
  int64,
  list,
  text,
  timestamp,
  Uuid,
} from "../../wire/fields.ts";
import { HARDWARE } from "./hardware.ts";
import { END_CAUSES } from "../../model/guest_end.ts";
import { UNMENTIONED_GENID } from "../../model/definition/generation_id.ts";
import { withProfile } from "../../model/definition/os_profile.ts";
import { MessageFieldsSchema } from "../../wire/message_fields.ts";

/**
 * VMs as JSON (protocol.md §1). Fields that a request leaves out get the zero value, as in the prototype,
 * whose sample definitions need it. These schemas check types, ranges and unknown fields. The model checks
 * texts, and rules between fields.
 */

const RunstateSchema = enumeration("Runstate", "State of a VM", Runstate);

/** See model/definition/settings.ts. */
const KEPT = "An update without this field keeps it";

/** Only bounds the work for a request. The model limits what a VM gains, not what other tools gave it. */
const DEVICES_MAX = 1_024;
const upTo = (limit: number): string => `At most ${limit}, unless the VM already has more`;

const Cpudef = z.strictObject({
  model: text(
    "A CPU model of libvirt, or host-model, host-passthrough, maximum; cluster is replaced by the model of ClusterCpu",
  ).openapi({
    example: "maximum",
  }),
  nodes: int16("NUMA nodes; 0: 1", VCPUS_MAX).optional(),
  sockets: int16("Sockets in each node; 0: 1", VCPUS_MAX).optional(),
  cores: int16("Cores in each socket; 0: 1", VCPUS_MAX).optional(),
  threads: int16("Threads of each core; 0: 1", VCPUS_MAX).optional(),
  online: int16(
    `CPUs that are online, for CPU hotplug; 0: all, without hotplug. ${KEPT}`,
    VCPUS_MAX,
  )
    .optional(),
}).openapi("Cpudef", { description: "CPU model and topology" });

/**
 * The longest definition that can be imported, in characters. Those of libvirt are rarely longer than 20,000.
 */
export const XML_MAX = 500_000;

export const UserDataDigestSchema = z.object({
  id: text("The placeholder in its definition. Empty if it has no user-data"),
  sha256: text("Of the document, in hex. Empty if there is none, or if this cluster cannot decrypt it"),
}).openapi("UserDataDigest");
export const UUID_OR_NOTHING = /^$|^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

const IDENTITY = {
  id: text(
    "Opaque, unique within the VM, and kept through moves and restores. The host chooses it; a request may " +
      "repeat it or leave it out",
  ).optional(),
  label: text(`A name of your choice, which files and flags call name; empty: none. ${KEPT}`).optional(),
};

export const Disk = z.strictObject({
  ...IDENTITY,
  origin: text("The image from which it was made, if that is known. Ignored in requests").optional(),
  path: z.string().openapi({ ...diskPathSchema(), example: "/vms/ds/web1/root.qcow2" }),
  device: enumeration("DiskDevice", "What the guest sees", DiskDevice).optional(),
  bus: enumeration("DiskBus", "What a disk is attached to", DiskBus).optional(),
  man: enumeration("DiskManagement", "Whether virtxd creates and deletes the storage", DiskManagement)
    .optional(),
  prov: enumeration(
    "DiskProvisioning",
    "How the storage is (to be) provisioned; none: it exists",
    DiskProvisioning,
  )
    .optional(),
  size: int32("Virtual size, MiB; 0: that of the existing storage", DISK_MAX_MIB).optional(),
  iops: int32(`IOPS limit; 0: no limit. ${KEPT}`).optional(),
  bandwidth: int32(`Bandwidth limit, MiB/s; 0: no limit. ${KEPT}`).optional(),
  discard: flag(`Free the blocks on the storage that the guest discards. ${KEPT}`).optional(),
  cache: z.enum(DISK_CACHES).optional().openapi({
    description:
      `How the host caches it; none by default. With writeback, high availability is limited to the class home. ${KEPT}`,
  }),
  aio: z.enum(AIO_MODES).optional().openapi({
    description: `How QEMU submits its I/O; auto: the best mode that all hosts have. ${KEPT}`,
  }),
  iothread: flag(`On virtio-blk: whether it has an I/O thread of its own, as by default. ${KEPT}`).optional(),
  readonly: flag(`The guest only reads the file, and other VMs can do the same. ${KEPT}`).optional(),
  keep: flag(`The disk outlives its VM, for the next one of that name. It needs a name itself. ${KEPT}`)
    .optional(),
  skip_backup: flag(`Backups leave it out, and a restore in place leaves it alone. ${KEPT}`).optional(),
  detect_zeroes: flag(`Zeros that the guest writes take no space. ${KEPT}`).optional(),
  serial: text(`The serial number that the guest sees; empty: none. ${KEPT}`).optional(),
  image: text("Only in requests: a new file gets the content of the image with this name (GET /images)")
    .optional(),
  source: text(
    "Only in requests: a new file gets the content of the disk with this path, which the VM has, or the one " +
      "of clone_of. If the VM loses that disk, the copy takes its place",
  ).optional(),
  linked: flag("With image: the file only gets what the guest writes, and needs the image for the rest")
    .optional(),
  backup: text(
    "Only in requests: a new file gets the content of a disk in a backup, <vm>/<name>/<position from 0>. Then source only names the disk whose place it takes",
  ).optional(),
}).openapi("Disk", { description: "A disk, CD-ROM or LUN" });

export const Net = z.strictObject({
  ...IDENTITY,
  name: text("Name of the libvirt network or of the bridge; the managed network NAME is the bridge vtx.NAME")
    .openapi({ minLength: 1, maxLength: NAME_MAX }),
  nettype: enumeration("NetType", "What a NIC connects to", NetType).optional(),
  model: enumeration("NetModel", "The network card that the guest sees", NetModel).optional(),
  mac: text("MAC address with colons; empty: one is chosen").optional()
    .openapi({ pattern: "^$|^[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}$", example: "52:54:00:12:34:56" }),
  link: z.enum(model.LINK_STATES).optional().openapi({ description: `down is like a pulled cable. ${KEPT}` }),
  vlan: int16(`Its own VLAN; 0: none; the vlanid of the VM: whatever that is. ${KEPT}`).optional(),
  trunk: z.array(int16("VLAN id")).max(VLAN_MAX).optional().openapi({
    description: `Further VLANs, which the guest sees with their tags. ${KEPT}`,
  }),
  mtu: int32(`The largest packet in bytes; 0: the usual one. ${KEPT}`).optional(),
  bandwidth: int32(`Bandwidth limit, MiB/s, in each direction; 0: no limit. ${KEPT}`).optional(),
  queues: int32(`How many CPUs can work on its packets; 0: the VM's default. ${KEPT}`).optional(),
  ip: text(`On a managed network: a fixed IPv4 address; empty: any. ${KEPT}`).optional(),
  extra_ips: z.array(z.string()).max(EXTRA_IPS_MAX).optional().openapi({
    description: `On a managed network: more IPv4 addresses. ${KEPT}`,
  }),
  firewall: z.array(z.string()).max(NIC_GROUPS_MAX).optional().openapi({
    description: `On a managed network: its firewall groups. ${KEPT}`,
  }),
}).openapi("Net", { description: "A NIC" });

export const NetworkListSchema = z.object({
  items: z.array(z.object({ name: Net.shape.name, nettype: Net.shape.nettype.unwrap() }).openapi("Network")),
  uplinks: z.array(z.string()).optional().openapi({ description: "The host's physical NICs and bonds" }),
}).openapi("NetworkList");

const CloudInit = z.strictObject({
  user: text("The account that gets the keys; empty: the default one of the image").optional(),
  ssh_keys: z.array(text("A public key")).max(CLOUD_INIT_ITEMS_MAX).optional(),
  packages: z.array(text("A package to install")).max(CLOUD_INIT_ITEMS_MAX).optional(),
  address: text("Of the first NIC, such as 192.0.2.10/24; empty: DHCP").optional(),
  gateway: text("IP address").optional(),
  extra_addresses: z.array(text("IP address with prefix length")).max(CLOUD_INIT_ITEMS_MAX).optional()
    .openapi({ description: `More addresses of that interface, IPv4 or IPv6. ${KEPT}` }),
  extra_gateway: text(`The gateway of the other IP version; empty: none. ${KEPT}`).optional(),
  dns: z.array(text("IP address")).max(CLOUD_INIT_ITEMS_MAX).optional(),
}).openapi("CloudInit", {
  description:
    "The cloud-init settings, passed at each start, with the VM's name. After a change, it treats the " +
    `guest as a new instance, but keeps its SSH host keys. An empty object removes it. ${KEPT}`,
});

export const FirmwareSchema = enumeration(
  "Firmware",
  "bios is machine type pc, uefi is q35. To change it to bios, an update also needs secure_boot: false",
  Firmware,
);

export const CustomField = z.strictObject({
  name: text("Name").openapi({ minLength: 1, maxLength: CUSTOM_NAME_MAX }),
  value: text("Value").optional().openapi({ maxLength: CUSTOM_VALUE_MAX }),
}).openapi("CustomField", { description: "A field of the user's own" });

/** A definition in a request. Missing fields get their defaults, and so do those that Go writes as null. */
export const VmdefSchema = z.strictObject({
  name: text(`Name; duplicates are refused by default. ${newText(NAME_MAX)}`).openapi({
    minLength: 1,
    example: "web1",
  }),
  cpudef: Cpudef,
  memory: z.strictObject({
    total: int32("MiB", MEMORY_MAX_MIB, 1),
    hp: flag("Backed by hugepages").optional(),
    max: int32(`Maximum for memory hotplug, MiB; 0: no hotplug. ${KEPT}`).optional(),
  }),
  numa: z.strictObject({ placement: flag("Let numad place the guest").optional() }).optional(),
  osdisk: Disk,
  disks: list(Disk, DEVICES_MAX, `Disks beside the OS disk. ${upTo(EXTRA_DISKS_MAX)}`),
  nets: list(Net, DEVICES_MAX, `NICs. ${upTo(NETS_MAX)}`),
  vlanid: int16("VLAN id; 0: none", VLAN_MAX).optional(),
  firmware: FirmwareSchema.optional(),
  genid: text(
    'Generation ID; empty: none; "auto": generated; else a UUID. Without this field, a new Windows VM ' +
      "gets one, and an update of a Windows VM keeps it",
  ).toLowerCase().optional(),
  on_io_error: z.enum(IO_ERROR_POLICIES).optional().openapi({
    description:
      "If a disk is full or fails, the guest is paused. When its storage is healthy again: resume (the " +
      "default), leave it paused, or kill it. With report, it gets the error instead. An update without " +
      "this field keeps it",
  }),
  watchdog: z.enum(WATCHDOG_ACTIONS).optional().openapi({
    description:
      "Gives the guest a watchdog device, and says what happens if the guest stops feeding it. poweroff " +
      "counts as a crash, so high availability restarts the VM within its limits. none removes the device. " +
      "An update without this field keeps it",
  }),
  os: z.enum(model.GUEST_SYSTEMS).optional().openapi({
    description: `The guest OS. windows gets local time, Hyper-V enlightenments and a USB tablet. ` +
      "windows11 also changes the defaults of a request that names it: 2 cores, sata, e1000e and, without " +
      `firmware, uefi with secure_boot and tpm. ${KEPT}`,
  }),
  description: text(`Free text; empty: none. ${newText(DESCRIPTION_MAX)} ${KEPT}`).optional(),
  tpm: flag(`An emulated TPM 2.0. ${KEPT}`).optional(),
  secure_boot: flag(`With uefi: only signed systems boot. ${KEPT}`).optional(),
  network_boot: z.enum(model.NETWORK_BOOTS).optional().openapi({
    description: `PXE boot from the first NIC, before or after the disks. ${KEPT}`,
  }),
  cloud_init: CloudInit.optional(),
  ...HARDWARE,
  relaxed_limits: flag(
    "Only in requests, to bring back a VM that another tool made: lifts the limits that only catch typing " +
      "errors, such as the number of NICs or the length of a serial number. Exports set it where needed",
  ).optional(),
  custom: list(CustomField, CUSTOM_FIELDS_MAX, "Custom fields"),
}).transform((def) => normaliseVmdef(withProfile(def))).openapi("Vmdef", {
  description: "The definition of a VM",
}) satisfies z.ZodType<
  model.Vmdef
>;

export const VmruninfoSchema = z.object({
  runstate: RunstateSchema,
  host: Uuid.openapi({ description: "UUID of the host that the VM is on" }),
  reason: z.enum(model.RUNSTATE_REASONS).optional().openapi({
    description:
      "Only in VmGet. io_error: QEMU has paused the guest, because a disk cannot be read or written, or" +
      " is full. host_away: the VM's host is not active, and this is the definition from the shared " +
      "storage. not_defined: only the registry of its host has the VM",
  }),
  why: text("Only with io_error: which disk is full, or cannot be read or written").optional(),
  since: timestamp("Only with io_error: when virtxd learned of it").optional(),
  next: z.enum(["resume", "leave", "kill"]).optional().openapi({
    description: "Only with io_error: what virtxd does when the storage is healthy again",
  }),
}).openapi("Vmruninfo") satisfies z.ZodType<model.Vmruninfo>;

/** Fields that tell how reliable the others are. The prototype does not have them. */
const worth = {
  lastrunstate: RunstateSchema.openapi({
    description: "The last state that its host reported. runstate is 0 while the host is not active",
  }),
  cstate: HostStateSchema.openapi({ description: "State of its host in the cluster" }),
  seen: timestamp("When its host last confirmed this, by the clock of the answering host"),
};

export const VmRunstateSchema = VmruninfoSchema.extend(worth).openapi("VmRunstate");

const OperationSchema = z.object({
  op: z.enum(RECORDED_OPERATIONS),
  ts: timestamp("Start"),
  te: timestamp("End; 0 while it is in progress"),
  status: z.enum(["started", "failed", "completed"]),
  msg: text("Why it failed, or empty"),
}).openapi("Operation", { description: "The last operation of its kind on a VM" });

const Vmstats = z.object({
  cpu_utilization: int32("100 is one CPU fully used"),
  mhz_used: int32("MHz"),
  memory_capacity: int64("MiB"),
  memory_used: int64("MiB"),
  disk_capacity: int64("MiB"),
  disk_allocation: int64("MiB"),
  disk_physical: int64("MiB"),
  net_rx_bw: int32("KiB/s"),
  net_tx_bw: int32("KiB/s"),
  oplog: z.object({ items: z.array(OperationSchema) }),
}).openapi("Vmstats") satisfies z.ZodType<model.Vmstats>;

const PendingChange = z.object({
  field: text("The field of the definition, such as memory.total"),
  what: text("The change, in words"),
  device: text("The path of the disk or the MAC address of the NIC that it changes").optional(),
}).openapi("PendingChange");

const ManagedSave = flag("Set if it is off with a managed save image, from which its next start resumes")
  .optional();

const GuestEnd = z.object({
  cause: text(`${Object.keys(END_CAUSES).join(", ")}; later versions may add more`),
  why: text("The cause, in words"),
  at: timestamp("When it ended or, if virtxd was down, when that was noticed"),
  restarts: flag("Whether the VM is waiting to be restarted"),
}).openapi("GuestEnd", {
  description: "How the VM's previous guest on this host ended, if nobody asked for it",
});

const WaitingWork = z.object({
  what: text("The work, in words: a backup"),
  scheduled: flag("Whether a schedule has asked for it"),
  since: timestamp("When it began to wait"),
  waitsfor: text("The work that has to end first, in words"),
}).openapi("WaitingWork");

export const VmSchema = z.object({
  uuid: Uuid,
  def: VmdefSchema,
  machine: text("The machine type that it starts with: pc-q35-7.2").optional(),
  emulated: flag("Set if its guest runs, or will start, without KVM").optional(),
  libvirtname: text(
    "The VM's name in libvirt, if another tool gave it a title, which is then its name here",
  ).optional(),
  former_paths: z.array(z.object({ id: text("The ID of a disk"), path: text("A path that it had") }))
    .optional().openapi({
      description: "Where its disks were before a move or a restore. In an older definition, such a path " +
        "still means that disk. Missing if there are none",
    }),
  managedsave: ManagedSave,
  flaw: text("Why the definition is incomplete: it cannot be read, or is not available now")
    .optional(),
  guard: z.enum(GUARDS).optional().openapi({
    description:
      "What keeps it from running twice. lease: sanlock; records: only the records on the shared " +
      "storage, and QEMU's locks on files; lost: the same, because its guest runs without its leases. Missing if unknown",
  }),
  pending: z.array(PendingChange).optional().openapi({
    description:
      "What the next start changes, because the guest differs from the definition. Missing if there is no guest, or if that is not known now",
  }),
  lastend: GuestEnd.optional(),
  waiting: z.array(WaitingWork).optional().openapi({
    description: "The work that waits for other work on the VM, the next first. Missing if there is none",
  }),
  runinfo: VmruninfoSchema,
  stats: Vmstats,
  ts: timestamp("When this was measured"),
}).openapi("Vm") satisfies z.ZodType<model.Vm>;

export const LibvirtDomainsSchema = z.object({
  items: z.array(z.object({ uuid: Uuid, libvirtname: text("Its name in libvirt") })),
}).openapi("LibvirtDomains");

export const VmListSchema = z.object({
  items: z.array(z.object({
    uuid: Uuid,
    fields: z.object({
      name: text("Name"),
      host: Uuid,
      runstate: RunstateSchema,
      vlanid: int16("VLAN id; 0: none", VLAN_MAX),
      custom: z.object({ name: text("Name"), value: text("Value") })
        .openapi({ description: "The custom field of the filter, or the first one, or an empty one" }),
      ts: timestamp("When this was last known"),
      ...worth,
      vcpus: int16("Virtual CPUs"),
      memory: int32("Memory, MiB. Missing if unknown, as on hosts of openSUSE/virtx").optional(),
      managedsave: ManagedSave,
      customs: z.array(z.object({ name: text("Name"), value: text("Value") })).optional()
        .openapi({ description: "All custom fields. Only with fields=full" }),
      addresses: z.array(text("An IP address")).optional().openapi({
        description: "Of its guest, as in HostAddresses. Only with addresses=true, and if its host answers",
      }),
      otherhosts: z.array(Uuid).optional().openapi({
        description: "Other hosts on which the VM is defined as well, although it must be on one only",
      }),
    }).openapi("VmListFields"),
  })),
  next: text("The cursor of the next page; absent on the last").optional(),
}).openapi("VmList");

export const VmCreateOptionsSchema = z.strictObject({
  vmdef: VmdefSchema,
  host: hostWish("Host to create it on, or empty for the host that receives the request"),
  clone_of: Uuid.optional().openapi({
    description:
      "A VM that is off or runs. The new one is made on its host, with its hardware and its UEFI variables. " +
      "Disks whose source is one of its disks get their content",
  }),
  snapshot: text(
    "With clone_of: the name of a snapshot. The hardware, the UEFI variables and the sources are then those " +
      "of that time, see SnapshotDefinition",
  ).optional(),
  uuid: Uuid.optional().openapi({
    description:
      "For a VM that no longer exists and is restored from its backup: its UUID, which it gets back",
  }),
  renumber: z.array(text("The path of a disk")).max(DEVICES_MAX + 1).optional().openapi({
    description:
      "Paths of new disks with a name like disk0.qcow2 or web1.disk0. If such a path is taken, the disk " +
      "gets the lowest free number instead. If its directory is a pool that is named like the VM, the disk " +
      "goes into vm-NAME beside that pool",
  }),
  start: StartAfterwards,
}).openapi("VmCreateOptions") satisfies z.ZodType<model.VmCreateOptions>;

/** The default of a new VM would give an existing one another generation ID at each update. */
function markUnmentionedGenid(vmdef: unknown): unknown {
  const isTable = typeof vmdef === "object" && vmdef !== null && !Array.isArray(vmdef);
  return isTable ? { genid: UNMENTIONED_GENID, ...vmdef } : vmdef;
}

export const VmUpdateOptionsSchema = z.strictObject({
  vmdef: z.preprocess(markUnmentionedGenid, VmdefSchema) as z.ZodType<
    model.Vmdef,
    z.input<typeof VmdefSchema>
  >,
  deletestorage: flag("Also delete the storage of managed disks that the new definition no longer has")
    .default(false),
  dropsnapshots: flag("Delete the snapshots that cannot move with a disk, as to or from Ceph").optional(),
  forceeject: flag("Eject or change a CD although the guest has locked its drive").optional(),
  dropsecureboot: flag("Allow the update to turn Secure Boot off").optional(),
  apply: z.enum(APPLY_MODES).optional().openapi({
    description:
      "When the change reaches a running guest. now: as far as possible, and the rest at its next start. " +
      "next: at its next start. now-or-refuse: all of it now, or nothing changes. Without this field the " +
      "VM must be off",
  }),
  restart: StopOptionsSchema.optional(),
}).openapi("VmUpdateOptions") satisfies z.ZodType<model.VmUpdateOptions>;

export const VmDeleteOptionsSchema = z.strictObject({
  deletestorage: flag("Also delete the storage of managed disks").default(false),
  now: flag("Delete the storage at once instead of moving it to the trash (GET /trash)").default(false),
  pruned: flag("Record in the trash that apply has pruned it, and may bring it back").optional(),
  wipe: WipeModeSchema.optional(),
  wiperate: WipeRateSchema.optional(),
  stop: StopOptionsSchema.optional(),
}).openapi("VmDeleteOptions") satisfies z.ZodType<model.VmDeleteOptions>;

export const VmBootOptionsSchema = z.strictObject({
  cloud_init: list(
    z.strictObject({ name: z.enum(model.CLOUD_INIT_NAMES), value: text("The document, as it is") }),
    model.CLOUD_INIT_NAMES.length,
    "NoCloud documents for cloud-init, which the guest gets for this boot instead of those of its definition",
  ),
  once: z.enum(model.BOOT_DEVICES).optional().openapi({
    description: "Boot from this instead of the disk. The guest is powered off when it reboots",
  }),
  snapshot: text("Resume from the memory state of this snapshot, to which the VM was just reverted")
    .optional(),
  ignore_memory: flag("Start it although the host lacks the memory. Needs the admin role").optional(),
}).openapi("VmBootOptions") satisfies z.ZodType<model.VmBootOptions>;

export const VmShutdownOptionsSchema = z.strictObject({ force: Force, force_after: ForceAfter }).openapi(
  "VmShutdownOptions",
) satisfies z.ZodType<model.VmShutdownOptions>;

/** The measures that cost a guest nothing but a longer pause. */
const DEFAULT_MEASURES: readonly model.ConvergenceMeasure[] = ["downtime", "throttle"];

export const VmMigrateOptionsSchema = z.strictObject({
  host: hostWish("Target host"),
  migration_type: enumeration("MigrationType", "Of a stopped or a running VM", MigrationType)
    .default(MigrationType.cold),
  deadline: int32("The time limit for sending the guest's memory, in seconds; 0 for none")
    .default(0),
  convergence: z.array(z.enum(model.CONVERGENCE_MEASURES)).max(model.CONVERGENCE_MEASURES.length).nullish()
    .transform((measures) => measures ?? DEFAULT_MEASURES).openapi({
      description:
        "What may be done if the guest writes faster than its memory can be sent: a longer pause at the " +
        "end (downtime), less CPU time (throttle), running at the target before all memory is there " +
        "(postcopy), or staying at the source (giveup). The default is downtime and throttle. At the " +
        "deadline, post-copy begins or the migration is given up",
    }),
  bandwidth: int32("The bandwidth limit, MiB/s; 0 for none").default(0),
  connections: int16("The number of parallel connections for memory; 0 means 1", 64).default(0),
  copy_disks: flag(
    "Copy the disks in local pools to the same paths on the target. The old files go into the trash",
  ).optional(),
  ignore_memory: flag("Accept a target that lacks the memory, except hugepages. Needs the admin role")
    .optional(),
  start: VmBootOptionsSchema.optional(),
}).openapi("VmMigrateOptions") satisfies z.ZodType<model.VmMigrateOptions>;

export const VmImportOptionsSchema = z.strictObject({
  host: hostWish("Host that has the domain or is to get it, or empty for the host that receives the request"),
  vm: text("UUID of a domain in that host's libvirt, or empty if xml has a definition").default("")
    .openapi({ pattern: UUID_OR_NOTHING.source }),
  xml: text("Definition of a new domain in libvirt's XML, or empty to import an existing domain").default("")
    .openapi({ maxLength: XML_MAX }),
  newids: flag("With xml: give the VM a new UUID, new MAC addresses and a new generation id")
    .default(false),
}).openapi("VmImportOptions");

export const VmRegisterOptionsSchema = z.strictObject({
  host: hostWish("Host to register it on, or empty for the host that receives the request"),
}).openapi("VmRegisterOptions") satisfies z.ZodType<model.VmRegisterOptions>;

export const MigrationInfoSchema = z.object({
  state: enumeration("MigrationState", "State of the migration", MigrationState),
  progress: z.object({
    total: int64("MiB"),
    transferred: int64("MiB. Pages that are sent again count again"),
    remaining: int64("MiB"),
    rate: z.number().openapi({ format: "float", description: "MiB/s" }),
    dirtyrate: z.number().openapi({
      format: "float",
      description: "How fast the guest writes to its memory, MiB/s",
    }),
    iteration: int32("The number of passes through the memory"),
    downtime: int32("The expected pause of the guest, or the actual one after the end, ms"),
    downtimelimit: int32("The longest allowed pause, ms"),
    timeleft: int64("The expected time until the end, ms; 0: unknown"),
    throttle: int16("CPU throttling of the guest, percent"),
  }),
  source: text("UUID of the source, or empty if no longer known"),
  target: text("UUID of the target, or empty if no longer known"),
  ts: timestamp("Start"),
  te: timestamp("End; 0 while it is in progress"),
  reason: text("Why it failed or was cancelled; else empty"),
  reason_fields: MessageFieldsSchema,
}).openapi("MigrationInfo") satisfies z.ZodType<model.MigrationInfo>;

const DefinitionIssue = z.object({
  field: text("The field of the request"),
  message: text("What is wrong or surprising"),
  message_fields: MessageFieldsSchema,
}).openapi("DefinitionIssue");

export const DefinitionVerdictSchema = z.object({
  host: Uuid,
  name: text("Name of the host"),
  fits: flag("Whether it could be done"),
  obstacles: z.array(DefinitionIssue).openapi({
    description: "Everything that prevents it, or empty if it fits",
  }),
  warnings: z.array(DefinitionIssue).openapi({
    description: "What does not prevent it but may surprise you, such as a VM that could not start there",
  }),
  effects: EffectsSchema,
  losses: z.array(text("A loss that the request does not accept")).optional().openapi({
    description: "For an update: if there are any, it fails with unaccepted_loss",
  }),
  steps: z.array(
    PendingChange.omit({ device: true }).extend({
      when: z.enum(["now", "next"]).openapi({ description: "At once, or at the next start" }),
      why: text("Why it has to wait").optional(),
      why_fields: MessageFieldsSchema,
    }).openapi("EditStep"),
  ).optional().openapi({
    description: "For an update of a VM that has a guest: when each change reaches it",
  }),
}).openapi("DefinitionVerdict") satisfies z.ZodType<model.DefinitionVerdict>;

export const ImportVerdictSchema = DefinitionVerdictSchema.extend({
  vm: Uuid.openapi({ description: "UUID that the VM has, or would have" }),
  vmname: text("Its name"),
  keeps: z.array(text("What stays as it is")),
  changes: z.array(text("What is done")),
}).openapi("ImportVerdict") satisfies z.ZodType<model.ImportVerdict>;

/** Not a `maxLength`, because answers have the longer texts that other tools give a VM. */
function newText(max: number): string {
  return `A new one has at most ${max} characters.`;
}
