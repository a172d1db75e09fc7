// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import type { FeatureHost } from "../../../daemon/feature.ts";
import type { Principal, User } from "../../../model/access/principal.ts";
import type { DefinitionVerdict, LaunchChoices } from "../../../model/api.gen.ts";
import { type Architecture, architectureNamed } from "../../../model/architecture.ts";
import { Firmware } from "../../../model/enums.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import { type FieldIssue, fieldIssue, ignoring, orRefusal, VirtxError } from "../../../model/error.ts";
import { NETWORK_NAME, networkOf } from "../../../model/network.ts";
import { allDisks, isProvisioned, ownsStorage, type VmCreateOptions } from "../../../model/vm.ts";
import { methodsOf } from "../../../std/methods_of.ts";
import { requireNone } from "../../../vm/changes/obstacles.ts";
import { unlessCancelled, type WorkflowControl } from "../../../vm/operations/operation_handle.ts";
import { DEFAULT_NETWORK } from "../model/defaults.ts";
import { HOST_FIELD, withoutMissing } from "../model/definition.ts";
import type { Distribution } from "../model/distributions.ts";
import { awaitSsh } from "./await_ssh.ts";
import { LaunchImages } from "./images.ts";
import { showWait } from "./progress.ts";
import { checkHost } from "./host_check.ts";
import { mention, messageAt, type MessageLike, msg, safe } from "../../../model/message.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";

interface LaunchRequest {
  readonly options: VmCreateOptions;
  readonly by: Principal | undefined;
  readonly sshTimeoutS: number;
}

interface LaunchPlan {
  readonly verdict: DefinitionVerdict;
  readonly download: Distribution | undefined;
  readonly createsNetwork: boolean;
}

/** Runs launches. Each step is all or nothing, so an interruption leaves only complete things. */
export class Launcher {
  readonly #images: LaunchImages;

  constructor(
    private readonly api: Pick<RouteContext, "vms" | "forwarder" | "grants" | "ownersOf">,
    private readonly host: Pick<FeatureHost, "core" | "context" | "apiPorts">,
    private readonly stopping: AbortSignal,
  ) {
    this.#images = new LaunchImages(host.core.storage.images, host.context.config.imageMirror, api.ownersOf);
  }

  async choices(by: Principal | undefined): Promise<LaunchChoices> {
    const user = userOf(by);
    const all = await this.host.apiPorts.networkSetup?.names() ?? [];
    const usable = user?.scope ? await this.api.grants.usable(user) : all;
    const hasGrant = user?.scope?.networks !== undefined;
    const createsNetwork = all.length === 0 && !hasGrant;
    const onlyNetwork = usable.length === 1 ? usable[0] : undefined;
    return {
      images: await this.#images.list(user, this.#architectures()),
      networks: all.filter((name) => usable.includes(name)).sort(),
      ...hasGrant && { bridges: usable.filter((grant) => !NETWORK_NAME.test(grant)) },
      network: createsNetwork || usable.includes(DEFAULT_NETWORK) ? DEFAULT_NETWORK : onlyNetwork ?? "",
      creates_network: createsNetwork,
    };
  }

  /** The architectures of the cluster's hosts, beginning with that of this one. */
  #architectures(): readonly Architecture[] {
    const { monitor, inventory } = this.host.core;
    const ofHosts = Array.from(inventory.hosts(), ({ def }) => def.cpuarch.arch);
    const all = [monitor.context(Firmware.uefi).arch, ...ofHosts];
    return [...new Set(all.map((name) => architectureNamed(name) ?? "x86_64"))];
  }

  /** Checks all that can be checked without a download. */
  async check({ options, by, sshTimeoutS }: LaunchRequest, mode: Mode = DRY_RUN): Promise<LaunchPlan> {
    const { networkSetup } = this.host.apiPorts;
    const { vmdef } = options;
    const user = userOf(by);
    const download = await this.#images.missing(vmdef.osdisk.image, user);
    const [hostArch] = this.#architectures();
    if (download && download.arch !== hostArch) {
      const why = safe(`${download.title} is for ${download.arch}, and this host is ${hostArch}`);
      throw new VirtxError("conflict", msg`Cannot launch VM "${vmdef.name}": ${why}; choose another host`);
    }
    const createsNetwork = vmdef.nets.some((net) => networkOf(net) === DEFAULT_NETWORK) &&
      (await networkSetup?.names())?.length === 0;
    if ((download || createsNetwork) && user?.role !== "admin") {
      const why = download
        ? msg`${safe(download.title)} is not downloaded yet; ask an administrator to launch it once`
        : msg`there is no network yet; ask an administrator to run
          [virtx network create ${mention.network(DEFAULT_NETWORK)}]`;
      throw new VirtxError("role_required", msg`Cannot launch VM "${vmdef.name}": ${why}`);
    }
    if (createsNetwork) {
      await networkSetup?.create(DEFAULT_NETWORK, this.api.forwarder, DRY_RUN).catch(ignoring("duplicate"));
    }
    const checkable = withoutMissing(vmdef, { image: download !== undefined, network: createsNetwork });
    const verdict = await this.api.vms.checkCreate({ ...options, vmdef: checkable, starts: mode.isDryRun });
    if (!verdict.fits) return { verdict, download, createsNetwork };
    const { obstacles, warnings } = await checkHost(this.host, vmdef, {
      ...mode,
      awaitsSsh: sshTimeoutS > 0,
    });
    const ofHost = (message: MessageLike): FieldIssue => fieldIssue(HOST_FIELD, message);
    return {
      verdict: {
        ...verdict,
        fits: obstacles.length === 0,
        obstacles: obstacles.map(ofHost),
        warnings: [...verdict.warnings, ...warnings.map(ofHost)],
      },
      download,
      createsNetwork,
    };
  }

  /** Returns the VM's UUID. */
  async launch(vm: string, request: LaunchRequest, control: WorkflowControl): Promise<string> {
    const { options } = request;
    const verb = msg`launch VM "${options.vmdef.name}"`;
    const { verdict, download, createsNetwork } = await this.check(request, {});
    requireNone(verdict.obstacles.map((obstacle) => ({ ...obstacle, code: "conflict" })), verb);
    for (const warning of verdict.warnings) {
      if (warning.field === HOST_FIELD) control.warn(messageAt(warning, "message"));
    }
    try {
      if (download) await this.#images.provide(download, control);
    } finally {
      unlessCancelled(control, msg`Cannot ${verb}`);
    }
    if (createsNetwork) await this.#createNetwork(control);
    const failure = await this.#createAndStart(vm, options, control);
    if (failure) await this.#rollBack(vm, options, failure, control);
    else if (request.sshTimeoutS > 0) await this.#awaitGuest(vm, request, control);
    return vm;
  }

  async #createNetwork(control: WorkflowControl): Promise<void> {
    showWait(control, `the new network ${DEFAULT_NETWORK}`);
    const warning = await this.host.apiPorts.networkSetup?.create(DEFAULT_NETWORK, this.api.forwarder, {})
      .catch(ignoring("duplicate")); // another launch was faster
    if (warning) control.warn(msg`network ${DEFAULT_NETWORK} is ${safe(warning)}`);
  }

  /** Returns why the new VM has not started. After a crash, the next virtxd resumes this workflow. */
  async #createAndStart(
    vm: string,
    options: VmCreateOptions,
    control: WorkflowControl,
  ): Promise<VirtxError | undefined> {
    const { vms } = this.api;
    const create = async (): Promise<string> => {
      showWait(control, "its disks");
      await vms.create(options, vm, control);
      showWait(control, "the VM to start");
      return vm;
    };
    let failure: VirtxError | undefined;
    await vms.workflows.run(vm, {
      verb: "launch",
      change: { places: "here", run: create },
      start: { cloud_init: [] },
    }, {
      ...methodsOf(control, "begun", "follow", "warn", "stoppedEarly", "checkpoint"),
      signal: control.signal,
      leftUndone: (error) => failure = error,
    });
    return failure;
  }

  /** Deletes a VM that never ran, so that the launch can be repeated. One with older disks is kept. */
  async #rollBack(
    vm: string,
    { vmdef }: VmCreateOptions,
    failure: VirtxError,
    control: WorkflowControl,
  ): Promise<void> {
    const hasOnlyNewDisks = allDisks(vmdef).filter(ownsStorage).every(isProvisioned);
    const isDeleted = hasOnlyNewDisks &&
      !(await orRefusal(this.api.vms.delete(vm, { deletestorage: true, now: true })) instanceof VirtxError);
    if (isDeleted) {
      throw new VirtxError(failure.code, msg`${failure.detail}; the new VM was deleted`, { cause: failure });
    }
    control.leftUndone(
      VirtxError.wrap(failure, msg`${quoteIfNeeded(vmdef.name)} was created, but not started`),
    );
  }

  async #awaitGuest(
    vm: string,
    { options, sshTimeoutS }: LaunchRequest,
    control: WorkflowControl,
  ): Promise<void> {
    const { guestPorts } = this.host.apiPorts;
    const { name } = options.vmdef;
    try {
      if (!guestPorts || !await guestPorts.isReachable(vm)) {
        return control.warn(
          msg`SSH was not checked, because the host knows no address at which it reaches the guest`,
        );
      }
      showWait(control, "the guest to boot and start SSH");
      await awaitSsh(guestPorts, vm, sshTimeoutS, AbortSignal.any([control.signal, this.stopping]));
    } catch (cause) {
      if (!(cause instanceof VirtxError)) throw cause;
      const message = msg`${name} was started, but the wait for SSH ended: ${cause.detail}. See its boot
        log: [virtx vm console ${mention.vm(name, vm)} --log]`;
      control.leftUndone(new VirtxError(cause.code, message, { cause }));
    }
  }
}

function userOf(principal: Principal | undefined): User | undefined {
  return principal?.kind === "user" ? principal : undefined;
}
