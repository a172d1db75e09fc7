// SPDX-License-Identifier: GPL-2.0-or-later
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { ROOT } from "../paths.ts";

export const USAGE = `Usage: deno task release --key FILE [OPTION…]

Builds this commit, and adds it to signed apt and rpm repositories that any static web server can serve.

  --key FILE              the secret OpenPGP key, as gpg --export-secret-keys writes it
  --passphrase-file FILE  its passphrase, if it has one
  --maintainer TEXT       "Name <address>" for the packages. By default the key's user ID
  --url URL               where the directory will be served. Adds virtxd.sources and virtxd.repo
  --npm-name NAME         the client's name in the npm registry. Without it, the tarball is private
  --output DIRECTORY      by default dist/release. Earlier releases in it stay installable
  --form FORM             compiled or self-extracting, as for deno task build
`;

/** The command line of `deno task release`. Paths are absolute. */
export interface ReleaseOptions {
  readonly key: string;
  readonly passphraseFile: string | undefined;
  readonly maintainer: string | undefined;
  /** Without a trailing slash. */
  readonly url: string | undefined;
  readonly npmName: string | undefined;
  readonly output: string;
  readonly buildArgs: readonly string[];
}

const NPM_NAME = /^(@[a-z0-9][a-z0-9._-]*\/)?[a-z0-9][a-z0-9._-]*$/;
const NPM_NAME_MAX_LENGTH = 214;

/**
 * @param directory where the user is. `deno task` runs a script in the project's directory instead
 * @throws Error if the arguments are wrong
 */
export function parseReleaseOptions(args: readonly string[], directory: string): ReleaseOptions {
  const text = { type: "string" } as const;
  const { values } = parseArgs({
    args: [...args],
    options: {
      "key": text,
      "passphrase-file": text,
      "maintainer": text,
      "url": text,
      "npm-name": text,
      "output": text,
      "form": text,
    },
  });
  const [empty] = Object.entries(values).find(([, value]) => value === "") ?? [];
  if (empty !== undefined) throw new Error(`--${empty} is empty`);
  const { key, maintainer, url, output, form, "npm-name": npmName, "passphrase-file": passphraseFile } =
    values;
  if (key === undefined) throw new Error("--key FILE is missing: a release is signed. See --help");
  if (maintainer !== undefined && !isMailbox(maintainer)) {
    throw new Error(`--maintainer takes "Name <address>", not ${JSON.stringify(maintainer)}`);
  }
  if (npmName !== undefined && (!NPM_NAME.test(npmName) || npmName.length > NPM_NAME_MAX_LENGTH)) {
    throw new Error(`--npm-name takes NAME or @SCOPE/NAME in lower case, not ${JSON.stringify(npmName)}`);
  }
  return {
    key: resolve(directory, key),
    passphraseFile: passphraseFile === undefined ? undefined : resolve(directory, passphraseFile),
    maintainer,
    url: url === undefined ? undefined : baseUrl(url),
    npmName,
    output: output === undefined ? `${ROOT}/dist/release` : resolve(directory, output),
    buildArgs: form === undefined ? [] : [`--form=${form}`],
  };
}

/** Whether a text is `Name <address>` on one line, as the Debian policy wants a maintainer. */
export function isMailbox(text: string): boolean {
  return /^[^\s<>][^<>]* <[^\s<>@]+@[^\s<>@]+>$/.test(text) && !/\p{Cc}/u.test(text);
}

function baseUrl(text: string): string {
  const url = URL.parse(text);
  // dnf would take a dollar sign for a variable.
  if (
    url === null || !/^https?:$/.test(url.protocol) || /[?#$]/.test(url.href) || url.username || url.password
  ) {
    throw new Error("--url takes an http or https address without a login, query, fragment or dollar sign");
  }
  return url.href.replace(/\/+$/, "");
}
