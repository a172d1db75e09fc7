// SPDX-License-Identifier: GPL-2.0-or-later
import { Admission } from "../cluster/admission.ts";
import { KeyRotationFile } from "../cluster/key_rotation.ts";
import { unlessDefect } from "../diagnostics/defect.ts";
import { VirtxError } from "../model/error.ts";
import { requestSerials } from "../peers/http_renewal.ts";
import { probeOldHosts } from "../peers/old_hosts.ts";
import { Invitations } from "../pki/invitations.ts";
import { IssuedCertificates } from "../pki/issued_certificates.ts";
import { Signer } from "../pki/signer.ts";
import { KEYRING_FILE, readKeyring } from "../serf/keyring.ts";
import type { Access } from "./access.ts";
import { type Ca, withoutRemoved } from "./ca.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import type { StartContext } from "./start_context.ts";

/** Constructs what admits new hosts to the cluster. Undefined if this host is not secured. */
export function openAdmission(
  context: StartContext,
  { hostUuid, cluster, peers, access, ca }: Pick<LocalHost, "hostUuid"> & OtherHosts & Access,
): Admission | undefined {
  const { directories, credentials, clock, log } = context;
  if (credentials === undefined || ca === undefined) return undefined;
  const keyring = `${directories.state}/${KEYRING_FILE}`;
  return new Admission({
    cluster: withoutRemoved(cluster, credentials),
    self: hostUuid,
    authority: ca.authority,
    signer: openSigner(context, ca),
    credentials,
    issuedElsewhere: async () => {
      await access?.list.sync(); // the host that asks may have heard of a removal first
      const told = await Promise.all(
        ca.signers.others.map(async (peer) =>
          await requestSerials(peers, peer).catch(unlessDefect(log, "cannot ask for revoked certificates")) ??
            []
        ),
      );
      return [...credentials.met, ...told.flat()];
    },
    invitations: new Invitations(ca.authority, `${directories.pki}/invitations`, clock),
    trusted: () => credentials.current.trusted,
    serfKeys: async () => {
      const keys = await readKeyring(keyring);
      if (keys === undefined) {
        throw new VirtxError("unavailable", `Cannot admit a host: there is no ${keyring}`);
      }
      // While the key is being replaced, a host that had only the old one could not understand the others.
      const { next } = await keyRotationFile(directories).read();
      return next === undefined ? keys : [...new Set([...keys, next])];
    },
    versionRefusal: () => probeOldHosts([...cluster.hosts()]),
    log,
  });
}

/** Constructs what signs with the cluster's authority, on a host that has it. */
export function openSigner(
  { directories, clock }: Pick<StartContext, "directories" | "clock">,
  ca: Ca,
): Signer {
  return new Signer({
    ca: ca.authority,
    issued: new IssuedCertificates(directories.pki, clock),
    worker: startSigningWorker,
    clock,
  });
}

/** Where this host remembers a replacement of the key of gossip. */
export function keyRotationFile({ state }: Pick<StartContext["directories"], "state">): KeyRotationFile {
  return new KeyRotationFile(`${state}/serf/rotation.json`);
}

/** Starts this program again as a Worker, in which main.ts makes certificates. */
function startSigningWorker(): Worker {
  return new Worker(Deno.mainModule, { type: "module", name: "signer" });
}
