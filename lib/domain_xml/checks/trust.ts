// SPDX-License-Identifier: GPL-2.0-or-later
import {
  IMAGES_ROOT,
  isBelow,
  LOCAL_VARIABLES_ROOTS,
  serialLogPath,
  SHARED_ROOT,
  VARIABLES_ROOT,
} from "../../model/paths.ts";
import { pathProblem } from "../../model/rules.ts";
import { XmlDocument, type XmlNode } from "../xml/document.ts";
import { attribute, children, trimmedText, type XmlElement } from "../xml/element.ts";
import { isKeptOwner } from "./image_owners.ts";
import { onlyHidesTrim } from "../devices/ata_trim.ts";
import { isMisplacedSecret } from "../devices/iscsi.ts";
import { isPlaceholder } from "../mappings.ts";
import { isMisplacedPoolSecret } from "../network_volumes.ts";
import { readXml } from "../xml/read.ts";

/** What a definition may use on this host. */
export interface Reach {
  /** The programs with which libvirt runs guests on this host. */
  readonly emulators: readonly string[];
  /** Whether guests may use this block device. */
  readonly allowsDevice: (path: string) => boolean;
}

/**
 * Finds the parts of a definition that use something on the host that guests must not have: programs,
 * devices, and files outside the shared places for guests. Whoever can write to the shared storage could
 * otherwise make a host run programs as root. A definition from there is therefore accepted as a whole or
 * refused. This is a list of what is allowed: any path that is not known here is refused, wherever it
 * appears.
 *
 * @returns one line for each finding, with the element's name; equal elements have equal lines
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function reachesOut(xml: string, reach: Reach): readonly string[] {
  const domain = readXml(xml, "domain");
  return domain.children.filter(({ name }) => !TEXTS.includes(name))
    .flatMap((element) => [...reachesOf(element, [domain], reach)]);
}

/** Removes the devices and sections that {@link reachesOut} finds, except `<os>`. Check the result again. */
export function withinReach(xml: string, reach: Reach): string {
  const document = XmlDocument.parse(xml, "domain"), { root } = document;
  const prune = (parent: XmlNode, ancestors: readonly XmlElement[]): void => {
    for (const node of parent.children.filter(({ name }) => name !== "os" && !TEXTS.includes(name))) {
      if (node.name === "devices") prune(node, [...ancestors, node]);
      else if (!reachesOf(node, ancestors, reach).next().done) parent.remove(node);
    }
  };
  prune(root, [root]);
  return document.print();
}

/** What {@link reachesOut} says of an element whose type is not for guests. */
export function hostTypeFinding(name: string, type: string): string {
  return `<${name} type="${type}"> belongs to the host`;
}

/** Elements with text that libvirt only stores. */
const TEXTS = ["name", "title", "description", "metadata"];

/** Elements that give the guest a device of the host, even if they do not name one. */
const HOST_ELEMENTS = ["hostdev", "filesystem", "launchSecurity"];
/** Types of elements that are harmless in themselves. Paths in them are checked all the same. */
const HARMLESS_TYPES: Readonly<Record<string, readonly string[]>> = {
  disk: ["file", "block", "network"],
  interface: ["network", "bridge", "user"],
  backingStore: ["file", "block", "network"],
  mirror: ["file", "block", "network"],
  redirdev: ["spicevmc"], // USB devices of whoever looks at the screen
};
/**
 * Attributes and elements that are always paths, whatever they begin with. libvirt and QEMU would look for a
 * relative one below "/".
 */
const PATHS = ["file", "dir", "path", "socket", "template", "logFile", "evdev"];
const PATH_ELEMENTS = ["emulator", "loader", "nvram", "kernel", "initrd", "dtb", "table", "backend"];
/** Where distributions install firmware. */
const FIRMWARE_ROOTS = [
  "/usr/share/OVMF",
  "/usr/share/AAVMF",
  "/usr/share/edk2",
  "/usr/share/ovmf",
  "/usr/share/qemu",
  "/usr/share/qemu-efi-aarch64",
  "/usr/share/seabios",
];
const VARIABLES_ROOTS = [VARIABLES_ROOT, ...LOCAL_VARIABLES_ROOTS];
const RANDOM = ["/dev/urandom", "/dev/random"];

function* reachesOf(of: XmlElement, ancestors: readonly XmlElement[], reach: Reach): Generator<string> {
  const { name } = of;
  const type = attribute(of, "type");
  // A guest's XML has it from its start, and is kept with memory snapshots.
  if (ancestors.length === 1 && onlyHidesTrim(of)) return;
  if (name.includes(":") || of.attributes.has("xmlns")) return yield `<${name}> is not an element of libvirt`;
  // libvirt ignores the prefix of an attribute, so it would read one that the rules below miss.
  const prefixed = [...of.attributes.keys()].find((key) => key.includes(":") && !key.startsWith("xmlns:"));
  if (prefixed !== undefined) return yield `<${name} ${prefixed}> is not an attribute of libvirt`;
  if (HOST_ELEMENTS.includes(name) && !isPlaceholder(of)) return yield `<${name}> belongs to the host`;
  const harmless = HARMLESS_TYPES[name];
  if (harmless && type !== undefined && !harmless.includes(type)) {
    yield hostTypeFinding(name, type);
  }
  if (name === "backend" && type === "passthrough") yield `<backend type="passthrough"> belongs to the host`;
  if (name === "secret" && (isMisplacedSecret(of, ancestors) || isMisplacedPoolSecret(of, ancestors))) {
    yield "<secret> of the cluster is for another disk";
  }
  // virtxd would check the path, and QEMU would open a LUN that nobody has allowed.
  if (
    name === "source" && of.attributes.has("protocol") &&
    ["file", "dev", "dir"].some((key) => of.attributes.has(key))
  ) {
    yield "<source> has a path and a protocol";
  }
  if (name === "smartcard" && attribute(of, "mode") !== "passthrough") {
    yield `<smartcard> belongs to the host`;
  }
  if (
    name === "seclabel" && !isKeptOwner(of, ancestors.at(-1)) &&
    (type !== "dynamic" || of.children.some(({ name }) => name === "baselabel"))
  ) {
    yield "<seclabel> can only be set by the host";
  }
  for (const [key, value] of of.attributes) {
    if (!namesPath(of, ancestors, key, value) || isAllowed(value, of, ancestors, reach, key)) continue;
    yield `<${name} ${key}=${JSON.stringify(value)}> is not for guests`;
  }
  const text = trimmedText(of);
  const isPath = text.startsWith("/") || (text !== "" && PATH_ELEMENTS.includes(name));
  if (isPath && !isAllowed(text, of, ancestors, reach)) {
    yield `<${name}> ${JSON.stringify(text)} is not for guests`;
  }
  for (const inner of of.children) yield* reachesOf(inner, [...ancestors, of], reach);
}

/** Whether an attribute is a path, judged by its first character or its place. */
function namesPath(of: XmlElement, ancestors: readonly XmlElement[], key: string, value: string): boolean {
  if (value.startsWith("/")) return true;
  if (of.name === "target" || value === "") return false;
  if (PATHS.includes(key)) return true;
  return of.name === "source" && key === "dev" && ancestors.at(-1)?.name !== "interface";
}

function isAllowed(
  path: string,
  of: XmlElement,
  ancestors: readonly XmlElement[],
  reach: Reach,
  key?: string,
): boolean {
  if (of.name === "partition") return true; // a control group, not a file
  if (pathProblem(path) !== undefined) return false;
  // Whoever defines the XML of a running guest keeps the log that virtxd has given it.
  if (of.name === "log") {
    const [uuid, ...others] = children(ancestors[0], "uuid");
    return others.length === 0 && path === serialLogPath(trimmedText(uuid));
  }
  if (of.name === "emulator") return reach.emulators.includes(path);
  if (of.name === "loader" || key === "template") return FIRMWARE_ROOTS.some((root) => isBelow(path, root));
  const within = [...ancestors, of].map(({ name }) => name);
  if (within.includes("nvram") || of.name === "varstore") {
    return VARIABLES_ROOTS.some((root) => isBelow(path, root));
  }
  if (within.includes("rng")) return RANDOM.includes(path);
  if (within.includes("lease")) return isBelow(path, `${SHARED_ROOT}/lock`);
  if (!within.includes("disk")) return isTerminal(path, of, ancestors);
  if (isBelow(path, "/dev")) return reach.allowsDevice(path);
  return isBelow(path, IMAGES_ROOT);
}

/** libvirt records the last terminal of a console. It uses another one next time. */
function isTerminal(path: string, of: XmlElement, ancestors: readonly XmlElement[]): boolean {
  const device = of.name === "source" ? ancestors.at(-1) : of;
  return attribute(device, "type") === "pty" && /^\/dev\/pts\/[0-9]{1,7}$/.test(path);
}
