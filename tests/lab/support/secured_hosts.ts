// SPDX-License-Identifier: GPL-2.0-or-later
import { SETTINGS } from "../../../lib/daemon/settings.ts";
import { PeerClient, type PeerRequest } from "../../../lib/peers/peer_client.ts";
import { CurrentCredentials } from "../../../lib/pki/current_credentials.ts";
import { type Authority, certifyHost, foundAuthority } from "../../../lib/pki/authority.ts";
import {
  type Credentials,
  CredentialStore,
  newHostKeys,
  toCredentials,
} from "../../../lib/pki/credentials.ts";
import { AuthorityFile } from "../../../lib/pki/authority_file.ts";
import { issuedAt } from "../../../lib/pki/host_certificate.ts";
import { LibvirtFiles } from "../../../lib/pki/libvirt_files.ts";
import type { QemuCredentials } from "../../../lib/pki/qemu_credentials.ts";
import { exists } from "../../../scripts/files.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { certifiedQemu, CLUSTER, publicPem } from "../../unit/pki/support/credentials.ts";
import type { TestLab } from "./test_lab.ts";

const DAY_MS = 86_400_000;

/** Possible flaws of a host's certificates. */
export interface Flaws {
  /** For how many days they have been valid. Negative if they will only become valid. */
  readonly age?: number;
  /** The host whose name and address are in them. */
  readonly as?: LabHost;
  readonly authority?: Authority;
}

/** The certificates of both programs of a host. */
export interface Certified {
  readonly host: Credentials;
  readonly qemu: QemuCredentials;
}

/** Makes certificates for a host. */
async function certify(
  host: LabHost,
  { age = 0, as = host, authority }: Flaws & { readonly authority: Authority },
): Promise<Certified> {
  const now = Date.now() - age * DAY_MS;
  const keys = newHostKeys();
  const names = { host: as.record.uuid, names: [as.name], addresses: [as.address] };
  const request = { ...names, tlsKey: publicPem(keys.tls), signingKey: publicPem(keys.signing) };
  const certificate = await certifyHost(authority, request, now);
  const qemu = await certifiedQemu(authority, { ...names, now });
  return { host: toCredentials(authority.certificate, certificate, keys), qemu };
}

/** Gives a host's libvirt and QEMU their certificates. */
async function deploy({ disk }: LabHost, { host: credentials, qemu }: Certified): Promise<void> {
  const files = new LibvirtFiles(disk);
  await files.installForLibvirt(credentials);
  await files.installForQemu(qemu);
}

/** virtxd's own certificates on a host. */
const PKI = "/var/lib/virtxd/pki";

/** Whether a virtxd that is started on a host finds certificates there. */
export async function isCertified({ disk }: LabHost): Promise<boolean> {
  return await exists(`${disk}${PKI}/host.pem`);
}

/** Sends a request that only hosts may make, with the certificate of `from`. */
export async function askAsHost(from: LabHost, to: LabHost, request: PeerRequest): Promise<unknown> {
  const credentials = await new CredentialStore(`${from.disk}${PKI}`).read();
  if (credentials === undefined) throw new Error(`Host ${from.name} is not certified`);
  using client = new PeerClient({ credentials: new CurrentCredentials(credentials) });
  const peer = {
    ...to.record,
    port: 8080,
    hostPort: SETTINGS.hostPort.default,
    prototype: false,
    capabilities: new Set<string>(),
  };
  return await client.askJson(peer, request);
}

/**
 * Founds a cluster. Returns a function that adds a host before its services start, as `virtxd init` and
 * `virtxd join` do: virtxd, libvirt and QEMU get certificates, and virt1 gets the authority. Serf does not
 * encrypt.
 */
export async function certifier(
  cluster = CLUSTER,
  holder = "virt1",
): Promise<(host: LabHost) => Promise<void>> {
  const authority = await foundAuthority(cluster, Date.now());
  return async (host) => {
    await admit(host, authority);
    if (host.name === holder) await new AuthorityFile(`${host.disk}${PKI}`).write(authority);
  };
}

/** Gives a host that was removed new certificates, as it gets them when it joins again. */
export async function certifyAgain(lab: TestLab, host: LabHost): Promise<void> {
  const authority = await new AuthorityFile(`${lab.host(1).disk}${PKI}`).read();
  if (authority === undefined) throw new Error(`Lab ${lab.name} is not certified`);
  // A certificate from the second of the removal counts as revoked, and `virtxd join` gets none until then.
  const removedBy = Date.now();
  await until("the next second", () => issuedAt(Date.now()) > removedBy || undefined, 10_000);
  await admit(host, authority);
}

/** Gives a host that is off the certificates that it would have after so many days. */
export async function ageCertificates(host: LabHost, holder: LabHost, days: number): Promise<void> {
  const authority = await new AuthorityFile(`${holder.disk}${PKI}`).read();
  if (authority === undefined) throw new Error(`${holder.name} does not hold the CA`);
  await admit(host, authority, days);
}

async function admit(host: LabHost, authority: Authority, age = 0): Promise<void> {
  const certified = await certify(host, { authority, age });
  await Deno.mkdir(`${host.disk}/var/lib/libvirt/qemu`, { recursive: true }); // else libvirtd makes it
  await deploy(host, certified);
  const pki = `${host.disk}${PKI}`;
  await Deno.mkdir(pki, { recursive: true, mode: 0o700 });
  await new CredentialStore(pki).write({ ...certified.host, qemu: certified.qemu });
}

/** An authority, and the hosts of a lab that it certifies. */
export class SecuredHosts {
  readonly #identities = new Map<string, Credentials>();

  constructor(readonly lab: TestLab, readonly authority: Authority) {}

  /** The credentials that a host got first. */
  identityOf({ name }: LabHost): Credentials {
    const found = this.#identities.get(name);
    if (found) return found;
    throw new Error(`Host ${name} has no credentials`);
  }

  /** Makes certificates for a host. */
  async certify(host: LabHost, flaws: Flaws = {}): Promise<Certified> {
    return await certify(host, { authority: this.authority, ...flaws });
  }

  /** Gives a host's libvirt and QEMU their certificates. */
  async deploy(host: LabHost, certified: Certified): Promise<void> {
    await deploy(host, certified);
    if (!this.#identities.has(host.name)) this.#identities.set(host.name, certified.host);
  }

  /** Like {@link deploy}, and starts libvirtd again. */
  async install(host: LabHost, certified: Certified): Promise<void> {
    await this.deploy(host, certified);
    await host.stopDaemon("libvirtd");
    await this.lab.lab.boot(host);
  }
}

/** Gives all hosts of a lab certificates of a new cluster. */
export async function secureLab(lab: TestLab): Promise<SecuredHosts> {
  const hosts = new SecuredHosts(lab, await foundAuthority(CLUSTER, Date.now()));
  for (const host of lab.lab.hosts) await hosts.install(host, await hosts.certify(host));
  return hosts;
}
