// SPDX-License-Identifier: GPL-2.0-or-later
import { allDisks, type Disk, type Vmdef } from "../../model/vm.ts";
import type { DomainContext } from "../context.ts";
import { readIdentities, writeIdentities } from "../identities.ts";
import { parseDomainXml } from "../parse.ts";
import { sourcePath } from "../parse_devices.ts";
import { XmlDocument } from "../xml/document.ts";
import { editDomainXml } from "./edit.ts";

/**
 * Like {@link editDomainXml}, for disks that the VM had before. Unlike those of a request, their IDs count:
 * each takes the place of the disk with its ID, or keeps that ID if there is none.
 */
export function editWithEarlierDisks(xml: string, def: Vmdef, context: DomainContext): string {
  const present = allDisks(parseDomainXml(xml).def);
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk): Disk => {
    const replaced = present.find(({ id, path }) => id === disk.id && path !== disk.path);
    return replaced ? { ...disk, source: replaced.path } : disk;
  });
  const document = XmlDocument.parse(editDomainXml(xml, { ...def, osdisk, disks }, context), "domain");
  const given = readIdentities(document.root);
  const wanted = [...given].map(([node, identity]) => {
    const disk = allDisks(def).find(({ path }) => node.name === "disk" && path && path === sourcePath(node));
    return [node, { ...identity, id: disk?.id ?? identity.id }] as const;
  });
  writeIdentities(document.root, new Map(wanted), given, context.seed);
  return document.print();
}
