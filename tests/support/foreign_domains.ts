// SPDX-License-Identifier: GPL-2.0-or-later
/** Domains in the styles of virt-manager, OpenStack and Unraid, each unlike those that virtxd writes. */

export interface ForeignDomain {
  /** Its name in libvirt. */
  readonly name: string;
  /** Its name in virtxd, if that is another one. */
  readonly title?: string;
  readonly memoryKiB?: number;
  readonly vcpus?: string;
  readonly cpu?: string;
  /** More children of `<domain>`, of `<os>` and of `<devices>`. */
  readonly settings?: string;
  readonly os?: string;
  readonly devices?: string;
  /** The target and the other children of each disk. Default: one on virtio. */
  readonly disks?: readonly string[];
  readonly format?: "raw";
  /** Default: one on the network "default". */
  readonly nics?: readonly string[];
  /** What a restore leaves out, because it belongs to the host: in its message, and in the XML. */
  readonly loses?: { readonly message: RegExp; readonly xml: RegExp };
  /** Set if no clone may have one of its devices. */
  readonly usesHost?: true;
}

/** The files of CDs that the domains expect. */
export const FOREIGN_MEDIA = ["/vms/ds/old/install.iso", "/vms/ds/old/disk.config"];

const VDA = "<target dev='vda' bus='virtio'/>";
const VIRTIO = "<model type='virtio'/>";
const VOLUME = "7c9e6679-7425-40de-944b-e07fc1f90ae7";
const LIBOSINFO =
  `<metadata><libosinfo:libosinfo xmlns:libosinfo="http://libosinfo.org/xmlns/libvirt/domain/1.0">
  <libosinfo:os id="http://debian.org/debian/12"/></libosinfo:libosinfo></metadata>`;
const NOVA = `<metadata><nova:instance xmlns:nova="http://openstack.org/xmlns/libvirt/nova/1.1">
  <nova:name>shop</nova:name><nova:flavor name="m1.tiny"><nova:vcpus>1</nova:vcpus></nova:flavor>
  </nova:instance></metadata>`;
const UNRAID = `<metadata><vmtemplate xmlns="unraid" name="Linux" icon="linux.png" os="linux"/></metadata>`;

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));
const letters = (at: number): string => (at < 26 ? "" : "a") + String.fromCharCode(97 + at % 26);
const onNetwork = (inner: string = VIRTIO, name: string = "default"): string =>
  `<interface type='network'><source network='${name}'/>${inner}</interface>`;
const onBridge = (name: string, inner: string = ""): string =>
  `<interface type='bridge'><source bridge='${name}'/>${VIRTIO}${inner}</interface>`;
const cd = (
  path: string,
  target: string,
  bus: string = "sata",
): string => `<disk type='file' device='cdrom'><driver name='qemu' type='raw'/>${
  path && `<source file='${path}'/>`
}
  <target dev='${target}' bus='${bus}'/><readonly/></disk>`;
const topology = (sockets: number, cores: number, threads: number, dies: number = 1): string =>
  `<topology sockets='${sockets}' dies='${dies}' cores='${cores}' threads='${threads}'/>`;
const named = (inner: string): string =>
  `<cpu mode='custom' match='exact'><model fallback='forbid'>qemu64</model>${inner}</cpu>`;
const system = (entries: string, more: string = ""): string =>
  `<sysinfo type='smbios'><system>${entries}</system>${more}</sysinfo>`;

const FEATURES =
  ("fpu de pse tsc msr pae mce cx8 apic sep mtrr pge mca cmov pat pse36 clflush mmx fxsr sse sse2 " +
    "pni ssse3 cx16 sse4.1 sse4.2 movbe popcnt aes xsave avx f16c rdrand hypervisor abm bmi1").split(" ");

const VIRT_MANAGER: readonly ForeignDomain[] = [
  {
    name: "desktop",
    devices: `<sound model='ich9'/><video><model type='qxl'/></video><input type='tablet' bus='usb'/>
      <channel type='spicevmc'><target type='virtio' name='com.redhat.spice.0'/></channel>
      <controller type='usb' model='qemu-xhci'/>
      <redirdev bus='usb' type='spicevmc'/><rng model='virtio'><backend model='random'>/dev/urandom</backend></rng>`,
  },
  { name: "smt", vcpus: "<vcpu>2</vcpu>", cpu: named(topology(1, 1, 2)) },
  { name: "hypervisor-default", cpu: "" },
  { name: "topology-only", vcpus: "<vcpu>4</vcpu>", cpu: `<cpu>${topology(2, 1, 2)}</cpu>` },
  { name: "spare-cpus", vcpus: "<vcpu current='3'>8</vcpu>", cpu: named(topology(1, 4, 2)) },
  { name: "debian12-with-a-name-of-more-than-32-characters" },
  { name: "titled", title: "Mail / calendar (Zürich)" },
  { name: "dashed", title: "-old- do not start " },
  {
    name: "legacy",
    disks: ["<target dev='hda' bus='ide'/>"],
    nics: [onNetwork("<model type='rtl8139'/>")],
    devices: cd("", "hdb", "ide"),
    os: "<boot dev='cdrom'/><boot dev='hd'/>",
  },
  {
    name: "same-iso-twice",
    devices: cd("/vms/ds/old/install.iso", "sdb") + cd("/vms/ds/old/install.iso", "sdc"),
  },
  {
    name: "local-iso",
    devices: cd("/var/lib/libvirt/images/debian.iso", "sdb"),
    loses: { message: /debian.iso is left out: it is in no pool/, xml: /<source file='\/var[^>]*>/ },
  },
  { name: "router", nics: times(10, () => onNetwork()) },
  { name: "long-network", nics: [onNetwork(VIRTIO, "isolated-network-for-the-storage-lab-0042")] },
  {
    name: "pxe-on-macvtap",
    disks: [`${VDA}<boot order='2'/>`],
    nics: [
      `<interface type='direct'><source dev='eth0' mode='bridge'/>${VIRTIO}<boot order='1'/></interface>`,
    ],
    loses: { message: /NIC on direct:eth0 is left out/, xml: /<interface[^]*<\/interface>/ },
    usesHost: true,
  },
  {
    name: "console-server",
    devices: times(6, (at) => `<serial type='pty'><target port='${at}'/></serial>`).join(""),
  },
];

const OPENSTACK: readonly ForeignDomain[] = [
  { name: "instance-00000001", disks: [`${VDA}<serial>${VOLUME}</serial>`] },
  {
    name: "instance-00000002",
    vcpus: "<vcpu>16</vcpu>",
    settings: "<cputune><shares>16384</shares></cputune>",
  },
  {
    name: "instance-00000003",
    os: "<smbios mode='sysinfo'/>",
    settings: system(
      `<entry name='manufacturer'>OpenStack Foundation</entry><entry name='product'>OpenStack Nova</entry>
      <entry name='serial'>${VOLUME}</entry><entry name='family'>Virtual Machine</entry>`,
    ),
  },
  {
    name: "instance-00000004",
    cpu: named(FEATURES.map((name) => `<feature policy='require' name='${name}'/>`).join("")),
  },
  {
    name: "instance-00000005",
    memoryKiB: 65 * 1024,
    vcpus: "<vcpu>4</vcpu>",
    cpu: named(`${topology(2, 1, 2)}<numa><cell id='0' cpus='0-1' memory='33' unit='MiB'/>
      <cell id='1' cpus='2-3' memory='32' unit='MiB'/></numa>`),
  },
  {
    name: "instance-00000006",
    devices: cd("/vms/ds/old/disk.config", "hda", "ide"),
    loses: { message: /disk.config is left out/, xml: /<source file='[^']*disk.config'\/>/ },
  },
  { name: "instance-00000007", nics: [onBridge("qbr3f2a9c1e-7b", "<mtu size='1450'/><driver queues='4'/>")] },
  {
    name: "instance-00000008",
    disks: [`${VDA}<iotune><total_iops_sec>500000000</total_iops_sec></iotune>`],
    nics: [
      onBridge("br-int", "<bandwidth><inbound average='4194303'/><outbound average='4194303'/></bandwidth>"),
    ],
  },
  {
    name: "instance-00000009",
    disks: times(27, (at) => `<target dev='sd${letters(at)}' bus='scsi'/>`),
    devices: "<controller type='scsi' index='0' model='virtio-scsi'/>",
  },
  {
    name: "instance-0000000a",
    nics: [
      onBridge(
        "br-trunk",
        "<virtualport type='openvswitch'/><vlan trunk='yes'><tag id='0'/><tag id='20'/></vlan>",
      ),
    ],
  },
];

const UNRAID_VMS: readonly ForeignDomain[] = [
  {
    name: "Windows 10",
    vcpus: "<vcpu placement='static'>4</vcpu>",
    cpu: `<cpu mode='host-passthrough' check='none' migratable='on'>${
      topology(1, 2, 2)
    }<cache mode='passthrough'/>
      <feature policy='require' name='topoext'/></cpu>`,
    settings: `<cputune>${times(4, (at) => `<vcpupin vcpu='${at}' cpuset='${at % 2}'/>`).join("")}</cputune>
      <memoryBacking><nosharepages/></memoryBacking><clock offset='localtime'/>`,
    format: "raw",
  },
  { name: "Home Assistant", settings: "<description>first line&#13;\nsecond line</description>" },
  { name: "Two dies", vcpus: "<vcpu>8</vcpu>", cpu: named(topology(1, 2, 2, 2)) },
  {
    name: "SATA serial",
    disks: ["<target dev='hdc' bus='sata'/><serial>WD Red 4TB vdisk1</serial><boot order='1'/>"],
  },
  { name: "USB stick", disks: ["<target dev='hdc' bus='usb'/>"], nics: [onBridge("br0.20")], format: "raw" },
  { name: "Odd memory", memoryKiB: 99 * 1024, settings: "<memoryBacking><hugepages/></memoryBacking>" },
  {
    name: "Shares",
    devices: "<filesystem type='mount'><source dir='/mnt/user/media'/><target dir='media'/></filesystem>",
    loses: { message: /<filesystem> belongs to the host/, xml: /<filesystem[^]*<\/filesystem>/ },
    usesHost: true,
  },
  {
    name: "Gaming",
    vcpus: "<vcpu>2</vcpu>",
    cpu: named(topology(1, 1, 2)),
    devices: `<hostdev mode='subsystem' type='pci' managed='yes'>
      <source><address domain='0' bus='1' slot='0' function='0'/></source></hostdev>`,
    loses: { message: /<hostdev> belongs to the host/, xml: /<hostdev[^]*<\/hostdev>/ },
    usesHost: true,
  },
];

const withMetadata = (metadata: string) => (domain: ForeignDomain): ForeignDomain => ({
  ...domain,
  settings: metadata + (domain.settings ?? ""),
});

export const FOREIGN_DOMAINS: readonly ForeignDomain[] = [
  ...VIRT_MANAGER.map(withMetadata(LIBOSINFO)),
  ...OPENSTACK.map(withMetadata(NOVA)),
  ...UNRAID_VMS.map(withMetadata(UNRAID)),
];

export function diskPathsOf({ name, disks = [VDA], format }: ForeignDomain): string[] {
  return disks.map((_, at) => `/vms/ds/old/${name.replaceAll(" ", "_")}-${at}.${format ?? "qcow2"}`);
}

/** @param driver "test" makes a domain that is off, for a node file of libvirt's test driver */
export function foreignXml(domain: ForeignDomain, driver: "test" | "qemu"): string {
  const { name, title, memoryKiB = 65_536, vcpus = "<vcpu>1</vcpu>", cpu = named("") } = domain;
  const { settings = "", os = "", devices = "", disks = [VDA], nics = [onNetwork()], format = "qcow2" } =
    domain;
  const files = diskPathsOf(domain).map((
    path,
    at,
  ) => `<disk type='file' device='disk'><driver name='qemu' type='${format}' cache='writeback'/>
    <source file='${path}'/>${disks[at]}</disk>`);
  const start = driver === "test"
    ? `<domain type='test' xmlns:test='http://libvirt.org/schemas/domain/test/1.0'><test:runstate>5</test:runstate>`
    : "<domain type='qemu'>";
  return `${start}<name>${name}</name>${title ? `<title>${title}</title>` : ""}
    <memory unit='KiB'>${memoryKiB}</memory>${vcpus}${cpu}${settings}
    <os><type${driver === "qemu" ? " arch='x86_64' machine='pc'" : ""}>hvm</type>${os}</os>
    <devices>${files.join("")}${nics.join("")}${devices}</devices></domain>`;
}

/** The lines of libvirt's XML that describe the machine, without its identity, its files and its records. */
export function machineLines(xml: string): string[] {
  return xml.replace(/<(metadata|name|uuid|title)>[^]*?<\/\1>/g, "")
    .replace(/<(mac|alias|source file='\/vms\/ds\/(?!old\/[^']*(iso|config)'))[^>]*>/g, "")
    .replace(/ copy_on_read='off'|(?<=<driver name='qemu') type='\w+'| interfaceid='[^']*'/g, "")
    .split("\n").map((line) => line.trim()).filter(Boolean);
}
