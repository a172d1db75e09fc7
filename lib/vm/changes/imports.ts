// SPDX-License-Identifier: GPL-2.0-or-later
import { basename } from "node:path/posix";
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { hostTypeFinding } from "../../domain_xml/checks/trust.ts";
import { bitmapFiles, writtenDisks } from "../../domain_xml/checks/disk_files.ts";
import { domainIds, withFreshIds, withUuid } from "../../domain_xml/copies/fresh_ids.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { withholdSecrets } from "../../domain_xml/secrets.ts";
import { variablesFile } from "../../domain_xml/copies/variables.ts";
import { UnreadableXml } from "../../domain_xml/xml/unreadable_xml.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { isHostFile } from "../../model/storage/disk_ref.ts";
import { type FieldIssue, fieldIssue, VirtxError } from "../../model/error.ts";
import { isKeptDisk } from "../../model/definition/kept.ts";
import { isBelow, VARIABLES_ROOT, variablesPath } from "../../model/paths.ts";
import { version2Advice } from "../../model/storage/qcow2_version.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { isUuid } from "../../model/uuid.ts";
import {
  allDisks,
  type Disk,
  type ImportVerdict,
  isWritten,
  type Vmdef,
  type VmImportOptions,
} from "../../model/vm.ts";
import type { Registry } from "../../registry/registry.ts";
import type { DefinitionObstacle } from "./obstacles.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import { baseOfClone } from "../ownership/linked_clones.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import type { SharedDefinitions } from "./shared_definitions.ts";
import { hasLocalVariables } from "./variables.ts";
import type { VmHooks } from "../interfaces/hooks.ts";
import type { RemoteVms } from "../ownership/remote_vms.ts";
import { libvirtSnapshotAdvice } from "../../model/storage/libvirt_snapshots.ts";
import { mention, type MessageLike, msg, withFields } from "../../model/message.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

/** Dependencies of {@link Imports}. */
export interface ImportsOptions {
  readonly hypervisor: Pick<Hypervisor, "definitionWithSecrets" | "domains" | "snapshots">;
  readonly hooks: Pick<VmHooks, "adoption">;
  readonly storage: Pick<Storage, "paths">;
  readonly monitor: Pick<HostMonitor, "uuid" | "domains">;
  readonly inventory: Pick<Inventory, "vm" | "host">;
  readonly registry: Pick<Registry, "everywhere">;
  readonly shared: Pick<SharedDefinitions, "reachesOut">;
  readonly remoteVms: Pick<RemoteVms, "obstacles">;
  readonly owners: Pick<DiskOwners, "find">;
}

/** What `vm import` has read of a VM, and tells the user about it. */
export interface ImportedDomain
  extends Pick<ImportVerdict, "host" | "name" | "vm" | "vmname" | "keeps" | "changes"> {
  readonly def: Vmdef;
  /** The definition with its passwords, and without. */
  readonly secretXml: string;
  readonly xml: string;
  /** For a file, the planner adds those of any new definition. */
  readonly obstacles: readonly DefinitionObstacle[];
  readonly warnings: readonly FieldIssue[];
}

/**
 * Describes how a VM of another tool becomes one of the cluster.
 *
 * For a domain that this host's libvirt has, the import only records on the shared storage that it exists:
 * its definition, its host and its disks, so that other hosts know them and do not give them to other VMs.
 * libvirt's definition only changes for disks in adopted directories, and no disk is moved. A definition
 * from a file passes the checks for untrusted definitions, and is then a source of the planner for new VMs.
 */
export class Imports {
  readonly #o: ImportsOptions;

  constructor(options: ImportsOptions) {
    this.#o = options;
  }

  /** @throws VirtxError not_found: libvirt has no such domain; invalid: the file is not a definition */
  async read(uuid: string, options: VmImportOptions): Promise<ImportedDomain> {
    if (options.xml === "") return await this.#domain(uuid);
    try {
      return await this.#file(uuid, options);
    } catch (error) {
      if (error instanceof UnreadableXml) throw unusable(error.detail, error);
      throw error;
    }
  }

  /** The last step of a domain's import. Needs the VM's lock. */
  async adoptDisks(uuid: string): Promise<void> {
    await (await this.#o.hooks.adoption?.())?.adopt(uuid);
  }

  /** Checks the import of a domain that this host's libvirt has. */
  async #domain(uuid: string): Promise<ImportedDomain> {
    const { hypervisor, owners, registry, monitor } = this.#o;
    const secretXml = await hypervisor.definitionWithSecrets(uuid);
    const known = (await hypervisor.domains()).find((domain) => domain.uuid === uuid);
    const { def, xml } = readable(secretXml, uuid);
    const obstacles: DefinitionObstacle[] = [...await this.#o.remoteVms.obstacles(uuid, () => ({ def }))];
    const refuse = (field: string, message: MessageLike) =>
      obstacles.push({ code: "conflict", ...fieldIssue(field, message) });
    if (!known?.persistent) {
      refuse(
        "vm",
        msg`it is a transient domain; make it persistent with virsh define`,
      );
    }
    const paths = disksOf(xml) ?? [];
    const { own, base } = await owners.find(paths, uuid, { bases: true });
    for (const [path, user] of own) {
      refuse("disks", msg`${mention.path(quoteIfNeeded(path))} belongs to ${user}`);
    }
    const recorded = await registry.everywhere(uuid);
    for (const { host, file } of recorded) {
      if (host === monitor.uuid) continue;
      refuse(
        "vm",
        msg`host "${this.#hostName(host)}" has recorded it as well, in ${file}; see
          [virtx cluster verify]`,
      );
    }
    const isRecorded = recorded.some((one) => one.host === monitor.uuid && one.xml === xml);
    const here = this.#hostName(monitor.uuid);
    const name = libvirtName(xml) ?? uuid;
    const disks = await (await this.#o.hooks.adoption?.())?.preview(uuid);
    const adopted = [...disks?.adopted.keys() ?? []];
    const snapshots = await hypervisor.snapshots.libvirtNames(uuid);
    const oldFiles = await Array.fromAsync(
      writtenDisks(xml),
      (path) => this.#o.storage.paths.firstOfVersion2(bitmapFiles(xml, path)),
    );
    const warnings = [
      // It has the disks already, so a refusal would protect nothing.
      ...Array.from(base, ([path, clone]) => msg`do not start it: ${baseOfClone(path, clone)}`),
      ...Array.from(disks?.skipped ?? [], ([path, why]) => `${quoteIfNeeded(path)} is not adopted: ${why}`),
      ...adopted.length > 0
        ? [
          msg`after a snapshot, a disk's file lacks the newer data; replace scripts that copy it with
            [virtx vm backup]`,
        ]
        : [],
      ...oldFiles.flatMap((file) => file ? `its backups will all be full: ${version2Advice(file)}` : []),
      ...snapshots.length > 0 ? [libvirtSnapshotAdvice(uuid, snapshots)] : [],
    ];
    return {
      ...this.#about(uuid, def.name),
      secretXml,
      xml,
      def,
      keeps: [
        `its definition in libvirt, all ${adopted.length > 0 ? "but the paths below" : "of it"}${
          name === uuid ? "" : `, and its name there, ${name}`
        }`,
        ...diskLines(def, [...adopted, ...disks?.skipped.keys() ?? []]),
        ...this.#o.shared.reachesOut(xml).filter((line) =>
          ![...paths, ...adopted].some((path) => line.includes(path))
        )
          .map((line) => `what ties it to host "${here}": ${line}`),
        ...hasLocalVariables(xml)
          ? ["its UEFI variables where they are, on this host; a cold migration takes them to shared storage"]
          : [],
        ...xml === secretXml ? [] : ["its passwords, on this host alone: none is recorded on shared storage"],
      ],
      changes: [
        ...disks?.adopted.values() ?? [],
        isRecorded && adopted.length === 0
          ? `nothing of what is recorded of it: host "${here}" has its definition on shared storage already`
          : `its definition is recorded on shared storage as one of host "${here}"`,
        ...ownedLines(def, paths),
      ],
      obstacles,
      warnings: warnings.map((message) => fieldIssue("disks", message)),
    };
  }

  /** Reads a definition from a file. */
  async #file(
    uuid: string,
    { xml: given, newids, allowsMacvtap }: VmImportOptions,
  ): Promise<ImportedDomain> {
    const { monitor } = this.#o;
    const before = domainIdsOf(given);
    const secretXml = newids ? withFreshIds(given, uuid, variablesPath(uuid)) : withUuid(given, uuid);
    const { def, xml } = readable(secretXml, uuid);
    const written = disksOf(xml) ?? [];
    const way = before.isLive
      ? msg`the file is of a running guest: virsh dumpxml --inactive leaves out what that alone has`
      : msg`if you trust the file, use virsh define, then import the domain`;
    const findings = this.#o.shared.reachesOut(xml)
      .filter((finding) => !allowsMacvtap || finding !== hostTypeFinding("interface", "direct"));
    const reaching = findings.map((message): DefinitionObstacle => ({
      code: "conflict",
      field: "xml",
      ...withFields("message", msg`${message}; ${way}`),
    }));
    const obstacles = [...await this.clashes(uuid, xml), ...reaching];
    const isNamed = before.name !== uuid && !newids;
    return {
      ...this.#about(uuid, def.name),
      secretXml,
      xml,
      def,
      keeps: [
        `all that the file says${isNamed ? `, its name in libvirt too, ${before.name}` : ""}`,
        ...diskLines(def),
      ],
      changes: [
        `a new domain is defined on host "${
          this.#hostName(monitor.uuid)
        }", which libvirt completes, and recorded ` +
        "on shared storage",
        ...newids || before.uuid === undefined ? ["it gets a UUID of its own"] : [],
        ...newids && before.macs.length > 0 ? ["its NICs get MAC addresses of their own"] : [],
        ...newids && before.genid !== undefined ? ["it gets a generation id of its own"] : [],
        ...newids && variablesFile(xml) !== undefined ? ["its UEFI variables are reset"] : [],
        ...newids ? [`its name in libvirt becomes the UUID; ${quoteIfNeeded(def.name)} is its title`] : [],
        ...ownedLines(def, written),
      ],
      obstacles,
      warnings: [],
    };
  }

  /**
   * Identifiers and resources that must be unique and that other VMs have. MAC addresses, generation ids and
   * disks are checked as in any new definition.
   */
  async clashes(
    uuid: string,
    xml?: string,
    flag: MessageLike = msg`--new-ids (newids)`,
  ): Promise<readonly DefinitionObstacle[]> {
    const { inventory, registry, hypervisor } = this.#o;
    const name = xml === undefined ? uuid : domainIds(xml).name;
    const found: DefinitionObstacle[] = [];
    const clash = (field: string, message: MessageLike) =>
      found.push({ code: "conflict", ...fieldIssue(field, msg`${message}; ${flag} gives it another`) });
    const [domains, [recorded]] = await Promise.all([hypervisor.domains(), registry.everywhere(uuid)]);
    const host = inventory.vm(uuid)?.host ?? recorded?.host;
    if (host !== undefined || domains.some((domain) => domain.uuid === uuid)) {
      const at = host === undefined ? msg`this host` : msg`host "${this.#hostName(host)}"`;
      clash("uuid", msg`VM "${inventory.vm(uuid)?.name ?? uuid}" on ${at} has the UUID ${uuid}`);
    } else if (domains.some((domain) => domain.name === name)) {
      clash("name", msg`a domain of this host has the name ${name} in libvirt`);
    }
    const variables = xml && variablesFile(xml);
    if (variables !== undefined && this.#hasVariables(variables, uuid)) {
      clash("nvram", msg`another VM has its UEFI variables in ${variables}`);
    }
    return found;
  }

  /**
   * Whether UEFI variables belong to another VM: on shared storage their file name tells, elsewhere this
   * host's libvirt.
   */
  #hasVariables(file: string, except: string): boolean {
    if (isBelow(file, VARIABLES_ROOT)) return file !== variablesPath(except);
    // the usual place if the definition does not name one
    const owner = basename(file).replace(/_VARS\.fd$/, "");
    return [...this.#o.monitor.domains()].some(({ uuid, xml }) =>
      uuid !== except && xml !== undefined && (xml.includes(file) || xml.includes(`<name>${owner}<`)) &&
      ifReadable(() => variablesFile(xml)) === file
    );
  }

  #about(vm: string, vmname: string): Pick<ImportVerdict, "host" | "name" | "vm" | "vmname"> {
    const { uuid } = this.#o.monitor;
    return { host: uuid, name: this.#hostName(uuid), vm, vmname };
  }

  #hostName(uuid: string): string {
    return this.#o.inventory.host(uuid)?.def.name ?? uuid;
  }
}

/** The UUID of the VM that an import creates or takes over, or undefined for a new one. */
export function importedUuid(
  { vm, xml, newids }: Pick<VmImportOptions, "vm" | "xml" | "newids">,
): string | undefined {
  if (xml === "") return vm;
  const { uuid } = domainIdsOf(xml);
  return newids ? undefined : uuid;
}

/** @throws VirtxError invalid: it is not a definition */
function domainIdsOf(xml: string): ReturnType<typeof domainIds> {
  try {
    const ids = domainIds(xml);
    if (ids.name === "") throw unusable(msg`it has no <name>`);
    if (ids.uuid !== undefined && !isUuid(ids.uuid)) throw unusable(msg`its <uuid> is not a UUID`);
    return ids;
  } catch (error) {
    if (error instanceof UnreadableXml) throw unusable(error.detail, error);
    throw error;
  }
}

function unusable(why: MessageLike, cause?: unknown): VirtxError {
  const issues = [fieldIssue("xml", msg`is not the definition of a domain: ${why}`)];
  return new VirtxError("invalid", msg`Cannot import the definition`, { cause, issues });
}

/** @throws VirtxError conflict: it cannot be parsed */
function readable(secretXml: string, uuid: string): { readonly def: Vmdef; readonly xml: string } {
  try {
    const { def } = parseDomainXml(secretXml);
    const xml = withholdSecrets(secretXml);
    if (xml !== undefined) return { def, xml };
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    throw VirtxError.wrap(
      new VirtxError("conflict", error.detail),
      msg`Cannot import VM ${uuid}: it cannot be read`,
    );
  }
  throw new VirtxError("conflict", msg`Cannot import VM ${uuid}: it cannot be read`);
}

function diskLines(def: Vmdef, except: readonly string[] = []): readonly string[] {
  return allDisks(def).filter(({ path }) => path !== "" && !except.includes(path)).map((disk) =>
    msg`disk ${disk.path}${placeOf(disk)}`.text
  );
}

function placeOf(disk: Disk): MessageLike {
  if (!isKeptDisk(disk)) return "";
  if (!isHostFile(disk.path)) return msg`, which virtxd keeps and does not change`;
  const remedy = msg`; [virtx vm move-disk VM ${disk.path} /vms] moves it to a pool, and
    [virtx storage adopt] makes its directory one`;
  const reason = msg`, where it is: it is not below /vms/ds, so the VM cannot leave this host`;
  return isWritten(disk) ? msg`${reason}${remedy}` : reason;
}

/** One line for each disk that gets a record. */
function ownedLines(def: Vmdef, paths: readonly string[]): readonly string[] {
  return allDisks(def).filter((disk) => paths.includes(disk.path) && !isKeptDisk(disk))
    .map(({ path }) =>
      `disk ${quoteIfNeeded(path)} is recorded as its own, so that no other VM of the cluster gets it`
    );
}
