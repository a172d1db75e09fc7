// SPDX-License-Identifier: GPL-2.0-or-later
/** The messages of the vSphere Web Services API (vim25). The order of their elements matters. */
import {
  child,
  children,
  type Content,
  descend,
  element,
  printXml,
  trimmedText,
  type XmlElement,
} from "../../../../domain_xml/xml/element.ts";
import { ifReadable } from "../../../../domain_xml/xml/if_readable.ts";
import { readXml } from "../../../../domain_xml/xml/read.ts";
import { VirtxError } from "../../../../model/error.ts";

/** A managed object. */
export interface Reference {
  readonly type: string;
  readonly id: string;
}

export interface ManagedObject extends Reference {
  readonly properties: ReadonlyMap<string, XmlElement>;
}

/** vSphere has refused a call, so it has not acted on it. */
export class SoapFault extends VirtxError {
  constructor(readonly fault: string, message: string) {
    super("conflict", message.replace(/\.$/, "") || fault);
  }
}

export function field(name: string, ...content: readonly Content[]): XmlElement {
  return element(name, {}, ...content);
}

export function reference(name: string, { type, id }: Reference): XmlElement {
  return element(name, { type }, id);
}

export function referenceIn(value: XmlElement | undefined): Reference {
  return { type: value?.attributes.get("type") ?? "", id: trimmedText(value) };
}

export function textAt(from: XmlElement | undefined, ...path: readonly string[]): string {
  return trimmedText(descend(from, ...path));
}

export function property(object: ManagedObject | undefined, name: string): string {
  return trimmedText(object?.properties.get(name));
}

/** The xsi:type, whatever its prefix is. */
export function typeOf(value: XmlElement | undefined): string {
  return value?.attributes.entries().find(([name]) => name.endsWith(":type"))?.[1] ?? "";
}

/** A part of an answer for use in a call, where the answer's prefixes are not declared. */
export function resent(value: XmlElement): XmlElement {
  const attributes = new Map(value.attributes.entries().filter(([name]) => !name.includes(":")));
  if (typeOf(value)) attributes.set("xsi:type", typeOf(value));
  return { ...value, attributes, children: value.children.map(resent) };
}

export function printCall(method: string, target: Reference, parameters: readonly Content[]): string {
  const namespaces = {
    "xmlns:soapenv": "http://schemas.xmlsoap.org/soap/envelope/",
    "xmlns:xsd": "http://www.w3.org/2001/XMLSchema",
    "xmlns:xsi": "http://www.w3.org/2001/XMLSchema-instance",
  };
  const call = element(method, { xmlns: "urn:vim25" }, reference("_this", target), ...parameters);
  return printXml(element("soapenv:Envelope", namespaces, field("soapenv:Body", call)));
}

/** The return value of a call. @throws SoapFault; VirtxError unreachable if it is no SOAP */
export function readAnswer(xml: string): XmlElement | undefined {
  const prefix = /<(\w+:)?Envelope\b/.exec(xml)?.[1] ?? "";
  const answer = child(ifReadable(() => readXml(xml, `${prefix}Envelope`)), `${prefix}Body`)?.children[0];
  if (!answer) throw new VirtxError("unreachable", "it does not answer like a vCenter or ESXi");
  if (/(^|:)Fault$/.test(answer.name)) {
    const detail = child(answer, "detail")?.children[0];
    const privilege = textAt(detail, "privilegeId");
    throw new SoapFault(
      typeOf(detail) || (detail?.name ?? "").replace(/Fault$/, ""),
      privilege ? `the user lacks the privilege ${privilege}` : textAt(answer, "faultstring"),
    );
  }
  const value = child(answer, "returnval");
  // The property collector reports an expired session for each property instead.
  const missing = children(value, "objects").flatMap((object) => children(object, "missingSet"));
  if (missing.some((one) => typeOf(descend(one, "fault", "fault")) === "NotAuthenticated")) {
    throw new SoapFault("NotAuthenticated", "the session has expired");
  }
  return value;
}

/** The objects of a RetrieveResult. */
export function objectsIn(result: XmlElement | undefined): readonly ManagedObject[] {
  return children(result, "objects").map((object) => ({
    ...referenceIn(child(object, "obj")),
    properties: new Map(
      children(object, "propSet").map((one) => [textAt(one, "name"), child(one, "val") ?? field("val")]),
    ),
  }));
}
