// SPDX-License-Identifier: GPL-2.0-or-later
import type { PendingChange } from "../../model/live_edit.ts";
import type { MessageLike } from "../../model/message.ts";
import type { Vmdef } from "../../model/vm.ts";
import { child, type XmlElement } from "../xml/element.ts";
import { parseDomain } from "../parse.ts";
import { readXml } from "../xml/read.ts";

/** One call of libvirt that changes a guest, and not its definition. */
export type LiveAction =
  | { readonly kind: "attach"; readonly xml: string }
  /** `isForced` opens a CD drive that the guest has locked. */
  | { readonly kind: "update"; readonly xml: string; readonly isForced?: boolean }
  /** It has ended when the guest no longer has the device with this {@link Difference.key}. */
  | { readonly kind: "detach"; readonly xml: string; readonly key: string }
  | { readonly kind: "iothread"; readonly id: number }
  | { readonly kind: "vcpus"; readonly count: number }
  | { readonly kind: "balloon"; readonly mib: number }
  /** 0 means no limit. `bandwidth` is in MiB/s. */
  | { readonly kind: "limits"; readonly disk: string; readonly iops: number; readonly bandwidth: number }
  | { readonly kind: "title" | "description"; readonly text: string };

/** Something that a guest has in another way than a definition says. */
export interface Difference extends PendingChange {
  /** Names the same device or field in all documents of a VM. */
  readonly key: string;
  /** What ends it while the guest runs, or else why only a start can. */
  readonly remedy: readonly LiveAction[] | MessageLike;
  /** Whether the guest loses a device. */
  readonly isRemoval?: boolean;
  /** Set for what a guest gets at once even if it is paused, or the rest waits for its next start. */
  readonly isUrgent?: boolean;
  /** Set if it gives a disk with an I/O thread its first limit. */
  readonly throttlesThread?: boolean;
  /** The disk that the guest gets or loses. */
  readonly path?: string;
  /** Set for what only follows from other differences, and means nothing to users. */
  readonly isInternal?: boolean;
}

/** Whether a remedy works while the guest runs. If not, it is the reason. */
export function isLive(remedy: Difference["remedy"]): remedy is readonly LiveAction[] {
  return Array.isArray(remedy);
}

/** The remedy for what QEMU only reads when it starts. */
export const AT_START = "needs a restart";

/** A guest or a definition. */
export interface Machine {
  /** Marks the XML of a guest even if it has no id, like that of a saved memory. */
  readonly isGuest?: true;
  readonly domain: XmlElement;
  readonly devices: XmlElement | undefined;
  readonly def: Vmdef;
}

/** @throws VirtxError `internal` if the document is not well-formed or not a `<domain>` */
export function readMachine(xml: string): Machine {
  const domain = readXml(xml, "domain", "kept");
  return { domain, devices: child(domain, "devices"), def: parseDomain(domain).def };
}

/** A copy of an element in which the children with these names are replaced by others. */
export function replacing(
  of: XmlElement,
  names: readonly string[],
  ...others: readonly (XmlElement | undefined)[]
): XmlElement {
  const kept = of.children.filter(({ name }) => !names.includes(name));
  return { ...of, children: [...kept, ...others.filter((other) => other !== undefined)] };
}

/** A copy of an element with another value of an attribute. */
export function withAttribute(of: XmlElement, name: string, value: string): XmlElement {
  return { ...of, attributes: new Map([...of.attributes, [name, value]]) };
}
