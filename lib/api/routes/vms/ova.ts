// SPDX-License-Identifier: GPL-2.0-or-later
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { ENVIRONMENT_CD, isTransferPath, type OvaProposal } from "../../../model/storage/ova.ts";
import { IMPORT_ALLOWANCES } from "../../../model/import_allowances.ts";
import { isOwn } from "../../../model/paths.ts";
import { ALWAYS_RESPONSIVE, type Responsive } from "../../../posix/files.ts";
import { VirtxError } from "../../../model/error.ts";
import { MessageListFieldsSchema } from "../../../wire/message_fields.ts";
import { messagesAt, msg, withListFields } from "../../../model/message.ts";
import { parseIfJson } from "../../../std/json.ts";
import type { VmUseCases } from "../../../vm/interfaces/use_cases.ts";
import { flag, hostWish, int32, text, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { ApiPorts } from "../../pipeline/feature_ports.ts";
import { onStorage } from "../../pipeline/on_storage.ts";
import type { Tracking } from "../../pipeline/tracking.ts";
import { DefinitionQuerySchema } from "../../schema/queries.ts";
import { VM_CREATE_EXAMPLE } from "../../schema/vm_example.ts";
import { DefinitionVerdictSchema, Disk, Net, VmdefSchema } from "../../schema/vms.ts";
import { StartAfterwards } from "../../schema/workflows.ts";
import { answerCreation, checkNewVmdef } from "./vms.ts";

const EXAMPLE = "/vms/ds/web1.ova";
const OvaPath = text("An .ova file below /vms/ds")
  .refine(
    (path) => isTransferPath(path) && !isOwn(path) && path.endsWith(".ova"),
    "must be an .ova file below /vms/ds",
  );
const SourcePath = text("Below /vms/ds: an OVA, an .ovf or .vmx file, or Proxmox's .conf or backup (.vma)")
  .refine(isTransferPath, "must be below /vms/ds");

const NicSchema = Net.omit({ name: true, nettype: true }).required({ model: true, mac: true })
  .extend({ network: text("What it was connected to") }).openapi("ImportedNic");

const xmlText = (what: string) =>
  text(what).refine(
    (one) => !/(?![\t\n\r])[\p{Cc}\p{Cs}\uFFFE\uFFFF]/u.test(one),
    "must have no control characters",
  );
const PROPERTY = { key: xmlText("With its class and instance"), value: xmlText("Its value") };
const SystemId = xmlText("The id of the VirtualSystem");

const RestoreDomain = z.boolean().optional()
  .openapi({
    description:
      "Use the domain XML and TPM state in an export of virtxd, or the TPM state in an upload from Proxmox. " +
      "Needs the role admin",
  });

const StateDatastores = z.record(z.string(), z.string().refine(isTransferPath, "must be below /vms/ds"))
  .optional()
  .openapi({ description: "The directories of the Proxmox storages with its UEFI variables and TPM state" });

const ProposalSchema = z.object({
  restore_domain: RestoreDomain,
  datastores: StateDatastores,
  locks: z.array(text("A sign that its hypervisor still runs it")).optional(),
  obstacles: z.array(
    z.object({
      kind: z.enum([...IMPORT_ALLOWANCES, "locked"]).openapi({
        description: "The value for allow in VmImportOva. ignore_locks overrides locked",
      }),
      message: text("What speaks against its import"),
    }).openapi("OvaObstacle"),
  ).optional(),
  live: flag("Whether VmImportOva can take live").optional(),
  vmdef: VmdefSchema,
  warnings: z.array(text("What the archive has and the definition lacks")),
  warnings_fields: MessageListFieldsSchema,
  path: text("The file that was read, for VmImportOva. For a folder, its descriptor").optional(),
  cds: z.array(
    Disk.required({ path: true, device: true, bus: true, man: true, prov: true, size: true }).openapi(
      "ImportedCd",
    ),
  ).optional(),
  nics: z.array(NicSchema).optional(),
  uuid: text("Its SMBIOS UUID, for VmImportOva").optional(),
  environment: z.object({
    id: SystemId,
    iso: z.boolean().openapi({ description: "Whether the guest declares that it reads them from a CD" }),
    properties: z.array(
      z.object({
        ...PROPERTY,
        label: text("What it is for"),
        type: text("Such as string, boolean or uint16"),
        qualifiers: text("Such as MinLen(8)"),
        configurable: z.boolean(),
        password: z.boolean(),
      }).openapi("OvfProperty"),
    ),
  }).openapi("OvfProperties").optional(),
}).openapi("OvaProposal") satisfies z.ZodType<OvaProposal>;

/** Operations on OVA files on the shared storage. Operators can only import their own uploads. */
export function addOvaOperations(
  endpoints: Endpoints,
  o: {
    readonly vms: VmUseCases;
    readonly tracking: Tracking;
    readonly storage?: Responsive | undefined;
    readonly haPolicyOf?: ApiPorts["haPolicyOf"];
  },
): void {
  const { vms, tracking, storage = ALWAYS_RESPONSIVE } = o;
  const failures = ["conflict", "refused", "storage", "unavailable", "timeout"] as const;

  endpoints.add(
    {
      id: "OvaGet",
      access: "operator",
      namedHost: () => "",
      transfer: ({ query }) => ({ source: query.path }),
      method: "get",
      path: "/ova",
      tag: "VMs",
      summary: "Read a VM of VMware, VirtualBox or Proxmox",
      description:
        "Proposes the definition for VmImportOva. Its disks name their files in the archive as source. " +
        "Append cds to its disks, and connect nics to your networks.",
      query: z.strictObject({
        path: SourcePath,
        vm: text("Which of several VMs in an OVF descriptor").optional(),
        size: text("Which of its deployment sizes, instead of the default").optional(),
        datastores: text("A JSON object: the directory below /vms/ds of each datastore or storage")
          .optional(),
        trust: z.enum(["true", "false"]).optional().openapi({
          description: "true: an export of virtxd also keeps its networks, custom fields and host resources",
        }),
      }),
      answers: { 200: { description: "The VM that it describes", schema: ProposalSchema } },
      failures,
    },
    async ({ query: { path, trust, datastores: mapped, ...choice }, exchange: { principal: user } }) => {
      const isAdmin = user?.kind !== "user" || user.role === "admin";
      const isScoped = user?.kind === "user" && Boolean(user.scope);
      const datastores = datastoresIn(mapped);
      const found = await onStorage(
        storage,
        msg`read an OVA`,
        () => vms.readOva(path, { ...choice, datastores, trust: trust === "true", isAdmin, isScoped }),
      );
      if (!found.uuid || !isScoped) return respondJson(200, found);
      const warnings = [
        ...messagesAt(found, "warnings"),
        msg`not imported: SMBIOS UUID, which a scoped token cannot choose`,
      ];
      return respondJson(200, { ...found, uuid: undefined, ...withListFields("warnings", warnings) });
    },
  );

  endpoints.add(
    {
      id: "VmImportOva",
      access: "operator",
      transfer: ({ body }) => ({
        source: body.ova,
        hasXml: body.restore_domain,
        editsGuest: body.keep_nic_names,
      }),
      namedHost: ({ body }) => body.host,
      method: "post",
      path: "/ova/import",
      tag: "VMs",
      summary: "Create a VM from an OVA",
      description: "As VmCreate, but disks may have their source in the archive, as OvaGet proposes. " +
        `With uuid, the VM gets that UUID. A CD with the source <ova>/${ENVIRONMENT_CD} gets the environment.`,
      query: DefinitionQuerySchema,
      body: {
        schema: z.strictObject({
          ova: SourcePath,
          uuid: Uuid.optional(),
          environment: z.strictObject({
            id: SystemId,
            properties: z.array(z.strictObject(PROPERTY).openapi("OvfValue")),
          }).openapi("OvfEnvironment").optional(),
          restore_domain: RestoreDomain,
          datastores: StateDatastores,
          reset_nvram: z.boolean().optional().openapi({ description: "Leave out its UEFI variables" }),
          live: flag("Copy its disks in the background, as the operation DiskStream").optional(),
          bandwidth: int32("With live: MiB/s for that copy; 0: unlimited", 1_000_000).optional(),
          keep_nic_names: flag("Add a udev rule to a Linux guest. Needs guestfish and the role admin")
            .optional(),
          ignore_locks: flag("Import it although it seems to be running").optional(),
          allow: z.array(z.enum(IMPORT_ALLOWANCES)).optional()
            .openapi({ description: "Import it despite these obstacles of its source; see OvaGet" }),
          vmdef: VmdefSchema,
          host: hostWish("Host to create it on, or empty for the host that receives the request"),
          start: StartAfterwards,
        }).openapi("OvaImportOptions"),
        rules: checkNewVmdef,
        example: { ...VM_CREATE_EXAMPLE, ova: EXAMPLE },
      },
      answers: {
        200: { description: "With dry_run: what would prevent it", schema: DefinitionVerdictSchema },
        201: { description: "The UUID of the new VM", schema: Uuid },
      },
      at: ({ body }) => body.host,
      tracked: true,
      timeoutClass: "storage",
      failures: [...failures, "not_found", "cancelled", "duplicate"],
    },
    (input) =>
      answerCreation(
        { vms, tracking },
        { ...input, body: { ...input.body, willStart: input.body.start }, uuid: input.body.uuid ?? "" },
      ),
  );

  endpoints.add({
    id: "VmExportOva",
    access: "admin",
    method: "post",
    path: "/vms/{uuid}/ova",
    tag: "VMs",
    summary: "Export a VM as an OVA",
    description: "The VM may run. The archive has its disks, CDs, UEFI variables and settings.",
    body: {
      schema: z.strictObject({
        path: OvaPath,
        tpm_state: z.boolean().optional().openapi({ description: "Include its TPM state, unencrypted" }),
      }).openapi("OvaExportOptions"),
      example: { path: EXAMPLE },
    },
    answers: { 204: { description: "The file is complete" } },
    at: "vm",
    tracked: true,
    timeoutClass: "storage",
    failures: [...failures, "cancelled"],
    dryRun: ({ uuid, body }) => vms.check.exportOva(uuid, body),
  }, (input) =>
    tracking.answer(input, {
      run: async (uuid, control) => {
        const ha = await o.haPolicyOf?.(uuid);
        await vms.exportOva(uuid, { ...input.body, ha }, control);
      },
      needsStorage: true,
      answer: () => respondEmpty(204),
    }));
}

function datastoresIn(json: string = "{}"): Readonly<Record<string, string>> {
  const found = parseIfJson(json);
  if (typeof found !== "object" || found === null || Array.isArray(found)) {
    throw new VirtxError("invalid", msg`The parameter datastores must be a JSON object`);
  }
  return Object.fromEntries(
    Object.entries(found).map(([name, directory]) => {
      if (typeof directory === "string" && isTransferPath(directory)) return [name, directory];
      throw new VirtxError(
        "invalid",
        msg`The directory of datastore ${JSON.stringify(name)} must be below /vms/ds`,
      );
    }),
  );
}
