// SPDX-License-Identifier: GPL-2.0-or-later

/** Begins the usage of each secret that virtxd gives to libvirt. Others are left alone. */
export const USAGE_PREFIX = "virtxd-chap-";

/** Where an initiator logs in. */
export interface ChapPeer {
  /** Name or address in lower case, and always the port: "10.0.0.5:3260", "[fd00::5]:3260". */
  readonly portal: string;
  /** The name of the target. Undefined for a discovery. */
  readonly target?: string | undefined;
}

/** What the `<auth>` of a disk needs. Nothing of it is secret. */
export interface ChapLogin {
  /** The name of the cluster's secret, for messages. */
  readonly secret: string;
  readonly user: string;
  /** The usage of libvirt's secret. It follows from the portal and the target alone. */
  readonly usage: string;
}

/**
 * The CHAP secrets of the cluster, as disks use them. A secret is bound to a portal, and perhaps to one
 * target, so a definition never names one: who may define VMs cannot have a secret sent anywhere else.
 * All methods return undefined if no secret is bound there.
 */
export interface ChapSecrets {
  /** Answers from memory. */
  loginFor(peer: ChapPeer): ChapLogin | undefined;
  /**
   * For a login by virtxd itself. The password must not get into arguments, URLs, errors or logs.
   * @throws VirtxError unavailable if this host cannot decrypt the secret yet
   */
  passwordFor(peer: ChapPeer): Promise<(ChapLogin & { readonly password: string }) | undefined>;
  /**
   * Gives the secret to this host's libvirt, which keeps it in memory only. So it is to be called right
   * before each start of a guest, and on the target before each migration.
   * @throws VirtxError as {@link passwordFor}, and the errors of libvirt
   */
  provide(peer: ChapPeer): Promise<ChapLogin | undefined>;
}

/** For a host that is not secured: it has no secrets. */
export const noChapSecrets: ChapSecrets = {
  loginFor: () => undefined,
  passwordFor: () => Promise.resolve(undefined),
  provide: () => Promise.resolve(undefined),
};
