// SPDX-License-Identifier: GPL-2.0-or-later
import { diskRef, formatAt } from "../../model/storage/disk_ref.ts";
import { VirtxError } from "../../model/error.ts";
import { safe } from "../../model/message.ts";
import { variablesPath } from "../../model/paths.ts";
import { withRemovedSettings } from "../../model/definition/settings.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { buildDomainXml } from "../build.ts";
import { cloneXml, withoutPast } from "./clone.ts";
import type { DomainContext } from "../context.ts";
import { isEncrypted } from "../checks/disk_files.ts";
import { XmlDocument } from "../xml/document.ts";
import { editDomainXml } from "../edit/edit.ts";
import { element } from "../xml/element.ts";
import { domainIds } from "./fresh_ids.ts";
import { readIdentities, writeIdentities } from "../identities.ts";
import { parseDomainXml } from "../parse.ts";
import { sourcePath } from "../parse_devices.ts";
import { parsePlatform } from "../platform.ts";
import { type Reach, reachesOut, withinReach } from "../checks/trust.ts";
import { variablesFile, withVariablesFile } from "./variables.ts";
import { sourceElement } from "../build_disks.ts";
import { DiskDevice } from "../../model/enums.ts";
import { userDataIn, withUserData } from "../user_data.ts";
import { withDiskHistory } from "../disk_history.ts";
import { ifReadable } from "../xml/if_readable.ts";
import { hardwareLacks } from "../../model/definition/host_offer.ts";
import { hardwareNeedsInXml } from "../checks/hardware_needs.ts";
import { withOfferedChipset, withSubstitutes } from "./substitutes.ts";

/** The VM that a backup's XML is to become. */
export interface RestoreTarget {
  readonly uuid: string;
  readonly def: Vmdef;
  /** The new file of each restored disk, by its path in the backup. */
  readonly files: ReadonlyMap<string, string>;
  readonly context: DomainContext;
  readonly reach: Reach;
}

/**
 * The definition of a restored VM, with all of the backup's XML that passes the checks of an import. If that
 * XML cannot be used here, the definition is built like that of a new VM: the data must come back.
 */
export function restoredXml(
  saved: string | undefined,
  target: RestoreTarget,
): { readonly xml: string; readonly warnings: readonly string[] } {
  const { uuid, def, context, reach } = target;
  if (saved === undefined) return rebuiltXml(target);
  const plain = [...target.files].filter(([path]) => isEncrypted(saved, path))
    .map(([path, file]) => `disk "${file}" is not encrypted, although "${path}" was`);
  try {
    const moved = relocated(saved, target);
    const confined = withinReach(moved, reach);
    const edited = editDomainXml(confined, withRemovedSettings(def, parseDomainXml(confined).def), context);
    const { xml, warnings: substituted } = withSubstitutes(edited, context);
    const [problem] = [...reachesOut(xml, reach), ...platformProblems(xml, target)];
    if (problem !== undefined) throw new VirtxError("conflict", safe(problem));
    const lost = reachesOut(moved, reach).map((finding) => `not restored: ${finding}`);
    return { xml: withHistory(xml, saved, uuid), warnings: [...plain, ...lost, ...substituted] };
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    const warning = `its machine type and settings made with virsh are not restored: ${error.message}`;
    const rebuilt = rebuiltXml(target);
    const xml = withUserData(rebuilt.xml, def.user_data ? userDataIn(saved) : undefined);
    return { xml: withHistory(xml, saved, uuid), warnings: [...plain, warning, ...rebuilt.warnings] };
  }
}

function rebuiltXml(
  { uuid, def, context }: RestoreTarget,
): { readonly xml: string; readonly warnings: readonly string[] } {
  const moved = withOfferedChipset(def, context.offer);
  const { xml, warnings } = withSubstitutes(buildDomainXml(uuid, moved.def, context), context);
  return { xml, warnings: [...moved.warnings, ...warnings] };
}

/** A copy is another VM, so the paths in the files of its original do not mean its disks. */
function withHistory(xml: string, saved: string, uuid: string): string {
  return ifReadable(() => domainIds(saved).uuid === uuid ? withDiskHistory(xml, saved) : xml) ?? xml;
}

/** Gives the XML the identity and the files of the new VM. Disks keep their addresses and IDs. */
function relocated(saved: string, { uuid, def, files, context }: RestoreTarget): string {
  const own = domainIds(saved).uuid === uuid ? withoutPast(saved, uuid) : cloneXml(saved, uuid);
  const document = XmlDocument.parse(
    variablesFile(own) ? withVariablesFile(own, variablesPath(uuid)) : own,
    "domain",
  );
  const devices = document.root.child("devices");
  const identities = readIdentities(document.root);
  const attached = allDisks(def).map(({ path }) => path).filter((path) =>
    ![...files.values()].includes(path)
  );
  for (const disk of devices?.children.filter(({ name }) => name === "disk") ?? []) {
    const path = sourcePath(disk), file = files.get(path);
    if (file === undefined && (path === "" || attached.includes(path))) continue;
    // A backup holds what the guest saw, in one plain file.
    for (const name of ["source", "backingStore", "auth", "encryption", "shareable"]) {
      disk.remove(disk.child(name));
    }
    disk.set("type", file === undefined ? "file" : diskRef(file).medium);
    if (file !== undefined) {
      disk.append(sourceElement({ path: file, device: DiskDevice.disk }));
      (disk.child("driver") ?? disk.append(element("driver", { name: "qemu" })))
        .set("type", formatAt(file));
    } else if (disk.attributes.get("device") !== "cdrom") devices?.remove(disk);
  }
  writeIdentities(document.root, identities, identities, context.seed);
  return document.print();
}

/** What keeps the XML from running here. Hardware that a rebuilt definition would lack too is no reason. */
function* platformProblems(xml: string, target: RestoreTarget): Generator<string> {
  const { offer, domainType } = target.context;
  if (parsePlatform(xml).domainType === "kvm" && domainType !== "kvm") yield "this host has no KVM";
  const [lack] = hardwareLacks(hardwareNeedsInXml(xml), offer);
  if (lack && hardwareLacks(hardwareNeedsInXml(rebuiltXml(target).xml), offer).length === 0) {
    yield `this host does not have ${lack.what}`;
  }
}
