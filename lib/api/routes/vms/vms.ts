// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import { restoredFrom } from "../../../model/storage/backup.ts";
import { type FieldIssue, fieldIssue } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { newNameProblem, validateVmdef } from "../../../model/definition/validate.ts";
import { isKeptNet } from "../../../model/definition/kept.ts";
import { isShapeLimit } from "../../../model/definition/shape_limits.ts";
import type { VmCreateOptions } from "../../../model/vm.ts";
import { importedUuid } from "../../../vm/changes/imports.ts";
import { checkRenumbering, createRenumbering } from "../../../vm/changes/renumbering.ts";
import {
  type ChangeOutcome,
  type HostUseCases,
  outcomeWarning,
  type VmUseCases,
} from "../../../vm/interfaces/use_cases.ts";
import { definitionTag, type Precondition } from "../../../vm/local/definition_tag.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { replacedIn } from "../../pipeline/dry_run.ts";
import { hostHeader } from "../../pipeline/exchange.ts";
import { entityTag, readIfMatch } from "../../pipeline/if_match.ts";
import type { Answer } from "../../pipeline/operation.ts";
import { HEADERS } from "../../../http/headers.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { addWarning } from "../../../http/warning.ts";
import { Uuid } from "../../../wire/fields.ts";
import { ModernizationSchema } from "../../schema/modernization.ts";
import {
  CreationQuerySchema,
  DefinitionQuerySchema,
  DomainNameQuery,
  ModernizeQuerySchema,
  permissionsOf,
} from "../../schema/queries.ts";
import {
  DefinitionVerdictSchema,
  ImportVerdictSchema,
  LibvirtDomainsSchema,
  UserDataDigestSchema,
  UUID_OR_NOTHING,
  VmCreateOptionsSchema,
  VmDeleteOptionsSchema,
  VmImportOptionsSchema,
  VmRegisterOptionsSchema,
  VmSchema,
  VmUpdateOptionsSchema,
  XML_MAX,
} from "../../schema/vms.ts";
import { checkStop } from "../../schema/workflows.ts";
import { AHEAD } from "../../../model/dry_run.ts";
import type { Workflow } from "../../../vm/interfaces/workflow.ts";
import type { TrackedRequest, Tracking } from "../../pipeline/tracking.ts";
import type { VmHosts } from "../../pipeline/vm_hosts.ts";
import { VM_CREATE_EXAMPLE } from "../../schema/vm_example.ts";
import { withoutIdentities } from "../../../model/definition/identity.ts";
import { addSecureBootRoutes } from "./secure_boot.ts";

const OFF = "The VM must be off: poweroff or crashed.";

const IF_MATCH = {
  "If-Match": {
    description: "The ETag of VmGet. If the definition has changed since, nothing happens (412)",
    example: '"5d41402abc4b2a76b9719d911017c592"',
  },
};

export const TRASH_HEADERS = {
  "X-VirtX-Trash-Until":
    "Until when the deleted storage can be restored (GET /trash), UTC milliseconds. Missing if " +
    "nothing can",
  "X-VirtX-Trash-Undo": "After a restore in place: the entry that undoes it (TrashUndo)",
};

/** Answers to a change that succeeded. */
const CHANGED = {
  200: {
    description: "Done, but some storage could not be deleted",
    headers: { Warning: "What was not deleted, and why", ...TRASH_HEADERS },
  },
  204: { description: "Done", headers: TRASH_HEADERS },
} as const satisfies Readonly<Record<number, Answer>>;

const DRY_RUN: Answer = {
  description: "With dry_run: what would prevent it, and what may surprise you",
  schema: DefinitionVerdictSchema,
};

/** Operations on definitions of VMs (protocol.md §1): create, get, update, delete, import, register. */
export function addVmOperations(
  endpoints: Endpoints,
  o: {
    readonly vms: VmUseCases;
    readonly tracking: Tracking;
    /** Without it, VMs of inactive hosts cannot be shown. */
    readonly hosts?: HostUseCases | undefined;
    readonly vmHosts: VmHosts;
  },
): void {
  const { vms, tracking, hosts, vmHosts } = o;
  const deletion = (
    uuid: string,
    { stop, ...options }: z.output<typeof VmDeleteOptionsSchema>,
    precondition: Precondition,
  ): Workflow<ChangeOutcome> => ({
    verb: "delete",
    stop,
    change: {
      async check() {
        const warning = await vms.check.delete(uuid, options, precondition, stop && AHEAD);
        return { warnings: warning === undefined ? [] : [String(warning)] };
      },
      run: (control) => vms.delete(uuid, options, precondition, control),
    },
  });

  endpoints.add({
    id: "VmCreate",
    access: "operator",
    method: "post",
    path: "/vms",
    tag: "VMs",
    summary: "Create a VM",
    description:
      "Creates the disks, defines the VM and registers it on the shared storage. The answer comes when all " +
      "of this is done. Unlike with openSUSE/virtx, the name of another VM is refused unless " +
      "duplicate_name allows it. A disk with an image or a source gets that content.",
    query: CreationQuerySchema,
    body: {
      schema: VmCreateOptionsSchema,
      rules: (body) => [
        ...checkNewVmdef(body),
        ...body.uuid === undefined || body.uuid === restoredFrom(body.vmdef)?.vm
          ? []
          : [fieldIssue("uuid", msg`must be that of the VM whose backup is restored`)],
        ...body.snapshot !== undefined && !body.clone_of ? [fieldIssue("snapshot", msg`needs clone_of`)] : [],
      ],
      example: VM_CREATE_EXAMPLE,
    },
    answers: {
      200: DRY_RUN,
      201: {
        description: "The UUID of the new VM",
        schema: Uuid,
        headers: {
          Location: "The path of the new VM",
          Warning: "What may surprise, for example that the VM cannot start on its host",
        },
      },
    },
    at: ({ body: { host, clone_of }, exchange }) =>
      host || (clone_of && vmHosts.find(clone_of, exchange)) || "",
    namedHost: ({ body }) => body.host,
    tracked: true,
    timeoutClass: "storage",
    failures: ["not_found", "cancelled", "duplicate", "conflict", "refused", "storage"],
  }, (input) => answerCreation({ vms, tracking }, { ...input, uuid: input.body.uuid ?? "" }));

  endpoints.add({
    id: "VmGet",
    access: "viewer",
    method: "get",
    path: "/vms/{uuid}",
    tag: "VMs",
    summary: "Get the definition, state and statistics of a VM",
    description:
      "If another tool made the VM, parts that this API cannot express are shown as kind:value, such as" +
      " the disk rbd:pool/image or the bridge direct:eth0. VmUpdate keeps or removes them. If the VM's " +
      "host is not active, any host answers with the definition from the shared storage.",
    answers: {
      200: {
        description: "The VM",
        schema: VmSchema,
        headers: {
          ETag: "Identifies the definition, whatever the state and the statistics, for If-Match",
        },
      },
    },
    at: ({ uuid, exchange }) => hosts?.hasAway(uuid) ? undefined : vmHosts.find(uuid, exchange),
    failures: ["refused", "unavailable", "timeout", "storage"],
  }, async ({ uuid, exchange }) => {
    const vm = hosts?.hasAway(uuid) ? await hosts.getAway(uuid) : await vms.get(uuid);
    // openSUSE/virtx forwards without that header, and would lose these when its client sends them back.
    const isForPrototype = hostHeader(exchange, HEADERS.loop) !== null &&
      hostHeader(exchange, HEADERS.identities) === null;
    const def = isForPrototype ? withoutIdentities({ ...vm.def, deletion_protection: undefined }) : vm.def;
    const response = respondJson(200, { ...vm, def });
    response.headers.set("etag", entityTag(definitionTag(vm.def)));
    return response;
  });

  endpoints.add({
    id: "VmUserDataGet",
    access: "operator",
    method: "get",
    path: "/vms/{uuid}/user-data",
    tag: "VMs",
    summary: "Get the user-data checksum of a VM",
    description:
      "No answer has the document. A checksum would let a viewer test guesses of a password in it.",
    answers: {
      200: { description: "What a client can compare its document with", schema: UserDataDigestSchema },
    },
    at: ({ uuid, exchange }) => hosts?.hasAway(uuid) ? undefined : vmHosts.find(uuid, exchange),
    failures: ["unavailable", "timeout", "storage"],
  }, async ({ uuid }) => respondJson(200, await vms.userData(uuid)));

  endpoints.add({
    id: "VmImport",
    access: "admin",
    method: "post",
    path: "/vms/import",
    tag: "VMs",
    summary: "Import a VM of another tool",
    description:
      "Imports a domain of libvirt as it is: only its definition, its host and its disks are recorded " +
      "on the shared storage. Or defines a new domain from the definition in the request, which may use" +
      " nothing of the host that guests are not allowed to use, and no UUID, name, MAC address or disk " +
      "of another VM. No disk is moved or created. With dry_run the answer lists what would be kept, " +
      "changed and refused. A domain's disks in an adopted directory get their paths in its pool.",
    query: DefinitionQuerySchema,
    body: {
      schema: VmImportOptionsSchema,
      rules: checkImport,
      example: { host: "", vm: "7a1de39b-2b7a-4d0f-9d5c-3c1b0f6f7a10" },
    },
    answers: {
      200: { description: "With dry_run: what would be imported, and how", schema: ImportVerdictSchema },
      201: {
        description: "The UUID of the VM",
        schema: Uuid,
        headers: { Location: "The path of the new VM" },
      },
    },
    at: ({ body }) => body.host,
    tracked: true,
    failures: ["not_found", "duplicate", "conflict", "refused", "storage"],
  }, async (input) => {
    const options = { ...input.body, ...permissionsOf(input.query) };
    const uuid = importedUuid(options) ?? "";
    if (input.query.dry_run === "true") {
      return respondJson(200, await vms.checkImport(options, uuid === "" ? crypto.randomUUID() : uuid));
    }
    return await tracking.answer(
      { ...input, uuid },
      { run: (vm, control) => vms.import(options, vm, control), needsStorage: true, answer: respondCreated },
    );
  });

  endpoints.add({
    id: "HostDomains",
    access: "viewer",
    method: "get",
    path: "/hosts/{uuid}/domains",
    tag: "Hosts",
    summary: "Find VMs of a host by their name in libvirt",
    description:
      "If another tool gave a VM a title, this API uses the title as its name. Users may know its name " +
      "in libvirt instead.",
    query: DomainNameQuery,
    at: ({ uuid }) => uuid,
    answers: { 200: { description: "The VM with that name, if there is one", schema: LibvirtDomainsSchema } },
    failures: ["unavailable", "timeout"],
  }, ({ query: { name } }) => {
    const items = vms.named(name).map((uuid) => ({ uuid, libvirtname: name }));
    return respondJson(200, { items });
  });

  endpoints.add(
    {
      id: "VmUpdate",
      access: "operator",
      method: "put",
      path: "/vms/{uuid}",
      tag: "VMs",
      summary: "Replace the definition of a VM",
      description:
        "The VM must be off, unless the request has apply. If a guest fails to take a change, nothing changes. " +
        "What the VM has already may stay, even where no other VM could get it: see VmGet. With restart, " +
        "a guest that cannot take all of it is then restarted as by VmRestart. Without the ETag in If-Match, " +
        "a definition that leaves out a disk, the backup schedule or the team needs Prefer: accept-losses.",
      headers: IF_MATCH,
      query: DefinitionQuerySchema,
      body: {
        schema: VmUpdateOptionsSchema,
        rules: ({ restart }) => checkStop(restart, "restart."),
        example: { vmdef: VM_CREATE_EXAMPLE.vmdef, deletestorage: false },
      },
      answers: {
        ...CHANGED,
        200: {
          ...CHANGED[200],
          description: `${
            CHANGED[200].description
          }, or something waits for the next start; or with dry_run what would be in the way`,
          schema: DefinitionVerdictSchema.optional(),
        },
      },
      at: "vm",
      starts: ({ body }) => body.restart !== undefined,
      tracked: true,
      timeoutClass: "storage",
      failures: [
        "stale",
        "cancelled",
        "duplicate",
        "conflict",
        "refused",
        "unavailable",
        "timeout",
        "storage",
      ],
    },
    async (input) => {
      const { precondition, consent } = input;
      const { restart, ...options } = { ...input.body, ...permissionsOf(input.query), consent };
      const workflow: Workflow<ChangeOutcome> = {
        verb: "restart",
        change: { run: (control) => vms.update(input.uuid, options, control, precondition) },
        restart,
      };
      if (input.query.dry_run === "true") {
        if (restart) await vms.workflows.plan(input.uuid, workflow);
        const starts = restart !== undefined && options.apply !== undefined;
        return respondJson(200, await vms.checkUpdate(input.uuid, { ...options, starts }, precondition));
      }
      return await tracking.answer(input, {
        run: (uuid, control) => vms.workflows.run(uuid, workflow, control),
        needsStorage: true,
        answer: respondChanged,
      });
    },
  );

  endpoints.add(
    {
      id: "VmDelete",
      access: "operator",
      method: "delete",
      path: "/vms/{uuid}",
      tag: "VMs",
      summary: "Delete a VM",
      description:
        `${OFF} With stop, its guest is stopped first, unless the deletion would be refused. Without a body its storage is kept. Storage that is deleted waits in the trash (GET /trash) for a while. ` +
        "With wipe, its managed block devices are wiped once it is deleted; that can be cancelled.",
      headers: IF_MATCH,
      body: {
        schema: VmDeleteOptionsSchema,
        optional: true,
        rules: checkDelete,
        example: { deletestorage: true },
      },
      answers: CHANGED,
      at: "vm",
      tracked: true,
      timeoutClass: "storage",
      failures: ["stale", "cancelled", "conflict", "refused", "unavailable", "timeout", "storage"],
      dryRun: async ({ uuid, body, request }) =>
        (await vms.workflows.plan(uuid, deletion(uuid, body, readIfMatch(request.headers)))).warnings[0],
    },
    (input) =>
      tracking.answer(input, {
        run: (uuid, control) =>
          vms.workflows.run(uuid, deletion(uuid, input.body, input.precondition), control),
        needsStorage: true,
        answer: respondChanged,
      }),
  );

  endpoints.add({
    id: "VmModernize",
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/modernize",
    tag: "VMs",
    summary: "Modernize a VM",
    description:
      "Gives a VM of an earlier version or of another tool what a new one has: a balloon, a channel to its " +
      "agent, a tablet, random numbers and spare PCI slots, all from its next start. Its UEFI variables move " +
      "from its host to the shared storage, for which it must be off. All steps take effect, or none.",
    query: ModernizeQuerySchema,
    answers: {
      200: { description: "What was done, or with dry_run what would be", schema: ModernizationSchema },
    },
    at: "vm",
    tracked: true,
    failures: ["conflict", "refused", "unavailable", "timeout", "storage"],
  }, async (input) => {
    if (input.query.dry_run === "true") {
      return respondJson(200, await vms.modernize(input.uuid, { isDryRun: true }));
    }
    return await tracking.answer(input, {
      run: (uuid) => vms.modernize(uuid, { isDryRun: false }),
      needsStorage: true,
      answer: (done) => respondJson(200, done),
    });
  });

  addSecureBootRoutes(endpoints, vms, tracking);

  endpoints.add({
    id: "VmRegister",
    access: "admin",
    method: "put",
    path: "/vms/{uuid}/register",
    tag: "VMs",
    summary: "Register a VM",
    description:
      "Makes the registry and libvirt agree: registers a VM that libvirt has, and defines a VM in libvirt " +
      "that only the registry has. If a VM waits because the target of its migration does not answer, it " +
      "continues here: request that only if you are sure that it does not run at the target. The " +
      "registry has no passwords. So if the VM's VNC console had one, it accepts no login until it gets " +
      "a new one, and the answer has a Warning.",
    body: { schema: VmRegisterOptionsSchema, optional: true, example: { host: "" } },
    answers: {
      200: { description: "The registry was refreshed from libvirt" },
      201: {
        description: "The VM was defined in libvirt from the registry",
        headers: {
          Warning:
            "The VM's VNC console accepts no login until it gets a password, or the state of its TPM or " +
            "its UEFI variables stay on the host that had it",
        },
      },
    },
    at: ({ body }) => body.host,
    tracked: true,
    failures: ["conflict", "refused", "unavailable", "timeout", "storage"],
    dryRun: ({ uuid }) => vms.check.register(uuid),
  }, (input) =>
    tracking.answer(input, {
      run: (uuid, control) => vms.register(uuid, control),
      needsStorage: true,
      answer: (outcome) => respondEmpty(outcome === "refreshed" ? 200 : 201),
    }));
}

/** The rules for the definition of a new VM. Only a clone's host knows the shape of its original. */
export function checkNewVmdef(
  { vmdef, clone_of }: Pick<VmCreateOptions, "vmdef" | "clone_of">,
): readonly FieldIssue[] {
  const mayBeInherited = (issue: FieldIssue): boolean =>
    clone_of !== undefined && issue.field !== "name" &&
    (isShapeLimit(issue, vmdef) ||
      vmdef.nets.some((net, at) => isKeptNet(net) && issue.field === `nets[${at}].name`));
  const issues = validateVmdef(vmdef).filter((issue) => !mayBeInherited(issue))
    .map(({ field, message }) => ({ field: `vmdef.${field}`, message }));
  const message = newNameProblem(vmdef.name, vmdef.relaxed_limits);
  return [...issues, ...message === undefined ? [] : [{ field: "vmdef.name", message }]];
}

function checkDelete(
  { deletestorage, wipe, wiperate, stop }: z.output<typeof VmDeleteOptionsSchema>,
): readonly FieldIssue[] {
  if (wipe !== undefined && !deletestorage) return [fieldIssue("wipe", msg`needs deletestorage`)];
  return wiperate !== undefined && wipe === undefined
    ? [fieldIssue("wiperate", msg`needs wipe`)]
    : checkStop(stop, "stop.");
}

function checkImport({ vm, xml, newids }: z.output<typeof VmImportOptionsSchema>): readonly FieldIssue[] {
  const issues: FieldIssue[] = [];
  if ((vm === "") === (xml === "")) {
    issues.push(fieldIssue("vm", msg`exactly one of vm and xml is required`));
  }
  if (vm !== "" && !UUID_OR_NOTHING.test(vm)) issues.push(fieldIssue("vm", msg`must be a UUID`));
  if (xml.length > XML_MAX) issues.push(fieldIssue("xml", msg`must have at most ${XML_MAX} characters`));
  if (newids && vm !== "") issues.push(fieldIssue("newids", msg`is for definitions in xml`));
  return issues;
}

/** Creates a VM, or tells in a dry run what would prevent that. */
export async function answerCreation(
  { vms, tracking }: { readonly vms: VmUseCases; readonly tracking: Tracking },
  input: TrackedRequest & {
    readonly body: VmCreateOptions & { readonly start?: boolean | undefined };
    readonly query: z.output<typeof DefinitionQuerySchema>;
  },
): Promise<Response> {
  const { start, ...options } = { ...input.body, ...permissionsOf(input.query) };
  const replaces = replacedIn(input.query);
  if (input.query.dry_run === "true") {
    return respondJson(
      200,
      await checkRenumbering(vms, { ...options, starts: start, ...replaces && { replaces } }),
    );
  }
  return await tracking.answer(input, {
    run: (uuid, control) =>
      vms.workflows.run(uuid, {
        verb: "create",
        change: { places: "here", run: (control) => createRenumbering(vms, options, uuid, control) },
        start: start ? { cloud_init: [] } : undefined,
      }, control),
    needsStorage: true,
    answer: respondCreated,
  });
}

export function respondCreated(uuid: string): Response {
  const response = respondJson(201, uuid);
  response.headers.set("location", `/vms/${uuid}`);
  return response;
}

export function respondChanged(
  outcome: ChangeOutcome,
  status: number = outcome.warning === undefined ? 204 : 200,
): Response {
  const { trash } = outcome;
  const response = respondEmpty(status);
  if (trash !== undefined) response.headers.set(HEADERS.trashUntil, String(trash.until));
  if (trash?.undoes) response.headers.set(HEADERS.trashUndo, trash.id);
  return addWarning(response, outcomeWarning(outcome));
}
