// SPDX-License-Identifier: GPL-2.0-or-later
import type { FileAccess } from "../posix/file_calls.ts";
import { UserFiles } from "../posix/user_files.ts";
import type { Credentials } from "./credentials.ts";
import type { QemuCredentials } from "./qemu_credentials.ts";
import type { RevocationLists } from "./authority.ts";

/**
 * Where libvirt and QEMU look for certificates, unless their configuration says otherwise. Migrations use the
 * directory "qemu" if there is no "libvirt-migrate", which AppArmor hides from QEMU.
 */
const PKI = "/etc/pki";
/** libvirt gives this directory to the user that QEMU runs as. */
const OWNED_BY_QEMU = "/var/lib/libvirt/qemu";

/** A file, and the symbolic links by which a program finds it. */
interface Place {
  readonly name: string;
  /** The path of each link, and its target. */
  readonly links: Readonly<Record<string, string>>;
}

/** The files of one program. */
interface Layout {
  /** The authorities' certificates, which everybody may read. */
  readonly trusted: Place;
  /** The certificate and its key. */
  readonly identity: Place;
  /** The certificates that are revoked. Neither program needs the file. */
  readonly revoked: Place;
}

const LIBVIRT: Layout = {
  trusted: { name: "CA/virtx.pem", links: { "CA/cacert.pem": "virtx.pem" } },
  identity: {
    name: "libvirt/private/virtx.pem",
    links: {
      "libvirt/servercert.pem": "private/virtx.pem",
      "libvirt/private/serverkey.pem": "virtx.pem",
      "libvirt/clientcert.pem": "private/virtx.pem",
      "libvirt/private/clientkey.pem": "virtx.pem",
    },
  },
  revoked: { name: "CA/virtx-crl.pem", links: { "CA/cacrl.pem": "virtx-crl.pem" } },
};

const QEMU: Layout = {
  trusted: { name: "qemu/virtx-ca.pem", links: { "qemu/ca-cert.pem": "virtx-ca.pem" } },
  identity: {
    name: "qemu/virtx.pem",
    links: {
      "qemu/server-cert.pem": "virtx.pem",
      "qemu/server-key.pem": "virtx.pem",
      "qemu/client-cert.pem": "virtx.pem",
      "qemu/client-key.pem": "virtx.pem",
    },
  },
  revoked: { name: "qemu/virtx-crl.pem", links: { "qemu/ca-crl.pem": "virtx-crl.pem" } },
};

const QEMU_DH: Place = { name: "qemu/virtx-dh.pem", links: { "qemu/dh-params.pem": "virtx-dh.pem" } };

/** RFC 7919's group. Without one, QEMU spends seconds generating a prime for every incoming migration. */
const FFDHE2048 = `-----BEGIN DH PARAMETERS-----
MIIBCAKCAQEA//////////+t+FRYortKmq/cViAnPTzx2LnFg84tNpWp4TZBFGQz
+8yTnc4kmz75fS/jY2MMddj2gbICrsRhetPfHtXV/WVhJDP1H18GbtCFY2VVPe0a
87VXE15/V8k1mE8McODmi3fipona8+/och3xWKE2rec1MKzKT0g6eXq8CrGCsyT7
YdEIqUuyyOP7uWrat2DX9GgdT0Kj3jlN9K5W7edjcrsZCwenyO4KbXCeAvzhzffi
7MA0BM0oNC9hkXL+nOmFg/+OTxIy7vKBg8P+OxtMb61zO7X8vC7CIAXFjvGDfRaD
ssbzSibBsu/6iGtCOGEoXJf//////////wIBAg==
-----END DH PARAMETERS-----
`;

/** What everybody may read. */
const PUBLIC: FileAccess = { mode: 0o644, owner: 0 };

/** The result of giving a program its certificates. */
export interface Installation {
  /** Whether something is new. */
  readonly changed: boolean;
  /** Files of an administrator at the program's paths. If there are any, nothing was written. */
  readonly foreign: readonly string[];
}

/**
 * Gives libvirt and QEMU their certificates, at the paths where they look for them by default. Certificate
 * and key are in one file, to which the programs' names for both are links. So a renewal changes both at the
 * same instant, and a crash never leaves a key without its certificate, with which libvirtd would not start.
 */
export class LibvirtFiles {
  readonly #pki: string;
  readonly #ownedByQemu: string;

  /** @param root a directory that stands for /, for tests */
  constructor(root = "") {
    this.#pki = root + PKI;
    this.#ownedByQemu = root + OWNED_BY_QEMU;
  }

  /** The paths at which libvirt looks for its certificates. */
  get readByLibvirt(): readonly string[] {
    const { trusted, identity, revoked } = LIBVIRT;
    return [trusted, identity, revoked].flatMap(({ links }) => Object.keys(links))
      .map((link) => this.#path(link));
  }

  /** The files and links that the other methods make, without those that an administrator has replaced. */
  async paths(): Promise<readonly string[]> {
    const places = [LIBVIRT, QEMU].flatMap(({ trusted, identity, revoked }) => [trusted, identity, revoked]);
    const ours: string[] = [];
    for (const { name, links } of [...places, QEMU_DH]) {
      for (const [link, target] of Object.entries(links)) {
        if (await leadsTo(this.#path(link)) === target) ours.push(link);
      }
      ours.push(name);
    }
    return ours.map((name) => this.#path(name));
  }

  /** @throws PosixError */
  async installForLibvirt({ trusted, certificate, key }: Credentials): Promise<Installation> {
    return await this.#install([
      { place: LIBVIRT.trusted, text: trusted, access: PUBLIC },
      { place: LIBVIRT.identity, text: certificate + key, access: { mode: 0o600, owner: 0 } },
    ]);
  }

  /** Only the user that QEMU runs as can read the key. @throws PosixError */
  async installForQemu({ trusted, certificate, key }: QemuCredentials): Promise<Installation> {
    const owner = (await Deno.stat(this.#ownedByQemu)).uid ?? 0;
    const installed = await this.#install([
      { place: QEMU.trusted, text: trusted, access: PUBLIC },
      { place: QEMU.identity, text: certificate + key, access: { mode: 0o400, owner } },
    ]);
    // Separately: an administrator's own group stays, and is no obstacle.
    if (installed.foreign.length === 0) {
      await this.#install([{ place: QEMU_DH, text: FFDHE2048, access: PUBLIC }]);
    }
    return installed;
  }

  /** Tells both programs which certificates are revoked. @throws PosixError */
  async installRevoked({ hosts, qemu }: RevocationLists): Promise<Installation> {
    return await this.#install([
      { place: LIBVIRT.revoked, text: hosts, access: PUBLIC },
      { place: QEMU.revoked, text: qemu, access: PUBLIC },
    ]);
  }

  async #install(
    contents: readonly { readonly place: Place; readonly text: string; readonly access: FileAccess }[],
  ): Promise<Installation> {
    const links = contents.flatMap(({ place }) => Object.entries(place.links))
      .map(([name, target]) => ({ path: this.#path(name), target }));
    const found = await Promise.all(links.map(({ path }) => leadsTo(path)));
    const foreign = links.filter(({ target }, at) => found[at] !== undefined && found[at] !== target);
    if (foreign.length > 0) return { changed: false, foreign: foreign.map(({ path }) => path) };

    using files = UserFiles.open();
    const missing = links.filter((_link, at) => found[at] === undefined);
    let changed = missing.length > 0;
    for (const { place, text, access } of contents) {
      const path = this.#path(place.name);
      if (await isWritten(path, text, access)) continue;
      files.makeDirectory(path.slice(0, path.lastIndexOf("/")), 0o755);
      files.replace(path, text, access);
      changed = true;
    }
    for (const { path, target } of missing) files.link(target, path);
    return { changed, foreign: [] };
  }

  #path(name: string): string {
    return `${this.#pki}/${name}`;
  }
}

/**
 * The line that libvirtd.conf (or virtproxyd.conf) needs for TLS. Without it, libvirt does not start on a
 * host whose certificate has expired while it was off, and neither do its VMs. Other hosts refuse that host
 * nevertheless.
 */
const NO_SANITY_CHECK = "tls_no_sanity_certificate = 1";

/** Adds what TLS needs to the text of libvirtd.conf. Returns it unchanged if that is there. */
export function withTlsSettings(configuration: string): string {
  if (/^[ \t]*tls_no_sanity_certificate[ \t]*=[ \t]*1/m.test(configuration)) return configuration;
  const others = configuration.replace(/^[ \t]*tls_no_sanity_certificate[ \t]*=.*\n?/gm, "");
  const end = others === "" || others.endsWith("\n") ? "" : "\n";
  return `${others}${end}${NO_SANITY_CHECK}\n`;
}

/** Returns where a link leads, "" for anything else at this path, or undefined if there is nothing. */
async function leadsTo(path: string): Promise<string | undefined> {
  try {
    return (await Deno.lstat(path)).isSymlink ? await Deno.readLink(path) : "";
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

async function isWritten(path: string, text: string, { mode, owner }: FileAccess): Promise<boolean> {
  try {
    const found = await Deno.stat(path);
    return ((found.mode ?? 0) & 0o777) === mode && found.uid === owner &&
      await Deno.readTextFile(path) === text;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}
