// SPDX-License-Identifier: GPL-2.0-or-later
import type { RecertificationUseCases } from "../api/routes/cluster/recertifying.ts";
import type { GossipKeys } from "../cluster/gossip_keys.ts";
import { logFailure } from "../diagnostics/defect.ts";
import { CertificateReloads } from "../host/certificate_reloads.ts";
import { LibvirtCertificates } from "../host/libvirt_certificates.ts";
import { VirtxError } from "../model/error.ts";
import { requestLateRenewal, requestRenewal, requestRevoked } from "../peers/http_renewal.ts";
import { CredentialStore, follows } from "../pki/credentials.ts";
import { LibvirtFiles } from "../pki/libvirt_files.ts";
import { Renewal } from "../pki/renewal.ts";
import { listed } from "../std/listed.ts";
import { Mutex } from "../std/mutex.ts";
import { Job } from "../std/regularly.ts";
import type { LocalHost } from "./local_host.ts";
import { openRecertification, type RecertificationParts } from "./recertification.ts";
import type { StartContext } from "./start_context.ts";
import type { VmManagement } from "./vm_management.ts";
import type { Config } from "./settings.ts";
import { isLoopback } from "./value_types.ts";

/** How often the certificates are checked while all is in order. */
const CHECK_MS = 3_600_000;

/**
 * Constructs what gives libvirt and QEMU their certificates. Undefined if this host is not secured, is alone,
 * or its hypervisor cannot migrate.
 */
export function libvirtCertificates(
  { config, credentials, directories, clock, health, log }: StartContext,
): LibvirtCertificates | undefined {
  if (credentials === undefined || config.serfRpc === null || !config.libvirtUri.startsWith("qemu")) {
    return undefined;
  }
  const reloads = new CertificateReloads(`${directories.run}/libvirt.certificates`);
  return new LibvirtCertificates({ credentials, files: new LibvirtFiles(), reloads, clock, health, log });
}

/** The IPv4 address at which others reach a single host, if its settings leave no doubt. */
function soleAddress({ listen }: Config): string | undefined {
  const [first, ...others] = listen.filter((address) => !isLoopback(address)).map(({ hostname }) => hostname);
  return others.length === 0 && first !== "0.0.0.0" && /^[\d.]+$/.test(first ?? "") ? first : undefined;
}

/** What keeps the certificates of this host current. */
export interface Certificates extends RecertificationUseCases {
  /** Begins to check them regularly. Disposing the result stops that. */
  keep(): Disposable;
}

/**
 * Constructs the parts that renew the certificates of this host, and give them to libvirt and QEMU.
 * On the leading holder of the CA, it also replaces the key of gossip after a host was removed, and
 * the authority when that is due.
 */
export function openCertificates(
  context: StartContext,
  parts: RecertificationParts & Pick<LocalHost & VmManagement, "hypervisor" | "vms"> & {
    readonly libvirt: LibvirtCertificates | undefined;
    readonly gossipKeys: GossipKeys | undefined;
  },
): Certificates {
  const { directories, clock, health, log } = context;
  const { credentials, libvirt, admission, ca, gossipKeys, hostUuid, hypervisor, cluster, peers } = parts;
  const toSigner = { signers: ca.signers, client: peers };
  const isSigner = async () => await ca.authority.read() !== undefined;
  const renewal = new Renewal({
    credentials,
    store: new CredentialStore(directories.pki),
    address: () =>
      context.config.serfRpc === null ? soleAddress(context.config) : cluster.member(hostUuid)?.peer.address,
    async request(request) {
      const { current } = credentials;
      if (credentials.isRevoked(current)) throw new VirtxError("denied", credentials.fault(clock()) ?? "");
      if (await isSigner()) return await admission.renew(hostUuid, request);
      return clock() < current.validUntil
        ? await requestRenewal(toSigner, request)
        : await requestLateRenewal(toSigner, request, current);
    },
    clock,
    health,
    log,
  });
  const recertification = openRecertification(context, parts);
  const revoked = async () => await isSigner() ? await admission.revoked() : await requestRevoked(toSigner);
  const turns = new Mutex();
  const leads = async () => await isSigner() && ca.signers.leads;
  /** Has this host and its libvirt use certificates of these authorities. */
  async function adopt(authorities: string): Promise<void> {
    await ca.authority.follow(); // a holder confirms a new CA only once it has the key
    if (!await renewal.renewIfDue(authorities) || !follows(credentials.current, authorities)) {
      throw new VirtxError(
        "unavailable",
        "Cannot renew the certificates of this host yet; its log shows why",
      );
    }
    if (await libvirt?.update(hypervisor) === false) {
      throw new VirtxError(
        "unavailable",
        "libvirt does not use the new certificates yet; virtxd doctor shows why",
      );
    }
    // Otherwise no host could take these VMs over once the old CA is dropped.
    const unsigned = (await parts.vms.signAgain()).map((vm) => parts.inventory.vm(vm)?.name ?? vm);
    if (unsigned.length > 0) {
      throw new VirtxError("unavailable", `the definitions of ${listed(unsigned)} are still being signed`);
    }
  }
  const checks = new Job(async () => {
    using _turn = await turns.lock();
    // A holder that was restored from a disk image may have missed the end of a rotation.
    const { rotation, signing } = ca.authority.state ?? {};
    const results = [
      await renewal.renewIfDue(!rotation && await isSigner() ? signing : undefined),
      await libvirt?.update(hypervisor),
      await admission.remember(credentials.met), // after the renewal, which must not depend on that file
      await libvirt?.refuseRemoved(hypervisor, revoked),
      await leads() ? await gossipKeys?.replaceIfDue() : undefined,
      await leads() ? await recertification.advance(adopt) : undefined,
    ];
    return !results.includes(false);
  }, {
    pauseMs: () => CHECK_MS,
    backoff: { firstMs: 10_000, maxMs: 120_000 },
    jitter: 0.2,
    onFailure: (error) => logFailure(log, "warn", "cannot check the certificates", error),
  });
  return {
    state: () => recertification.state(),
    async begin(isUrgent, mode) {
      await recertification.begin(isUrgent, mode);
      if (!mode?.isDryRun) checks.run();
    },
    async adopt(authorities) {
      using _turn = await turns.lock();
      await adopt(authorities);
    },
    keep() {
      const held = new DisposableStack();
      held.use(credentials.watch(() => checks.run())); // a host may have been removed
      held.use(checks).run();
      held.use(ca.keep(() => checks.run()));
      return held;
    },
  };
}
