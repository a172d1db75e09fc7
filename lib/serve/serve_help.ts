// SPDX-License-Identifier: GPL-2.0-or-later
import { paragraph, section } from "../cli/help/layout.ts";
import {
  DEFAULT_CONFIG_PATH,
  SETTING_GROUPS,
  SETTING_NAMES,
  type SettingGroup,
  settingOf,
  spellings,
} from "../daemon/settings.ts";

/** What `virtxd --help` prints: all that a system administrator needs to run the daemon. */
export function serveHelp(): string {
  return [
    paragraph(
      "virtxd manages the virtual machines of this host through libvirt, and serves a REST API for the whole cluster.",
    ),
    "Usage: virtxd [serve] [options]\n",
    section("A single host", [
      ["virtxd install", "Make virtxd a service of this host, without a cluster."],
      ["virtxd uninstall", "Return any host to plain libvirt, or prepare it for a downgrade."],
    ]),
    section("Secure clusters", [
      ["virtxd init", "Create a cluster with this host: keys, Serf, configuration and service."],
      ["virtxd join <token> <address>", "Add this host. virtx host invite prints the whole command."],
      ["virtxd leave", "Take this host out of its cluster permanently."],
      ["virtxd recover", "Disaster recovery: take over the storage of a cluster whose hosts are all lost."],
      ["virtxd doctor", "Diagnose this host and its cluster, and suggest fixes."],
    ]),
    paragraph(
      "The same executable is the client; virtxd help lists its commands. Through a link named virtx it is only " +
        "the client: ln -s virtxd /usr/local/bin/virtx",
    ),
    paragraph(
      "Each setting below can be given as a flag, as an environment variable, or as a key of the configuration " +
        `file, which is the flag without its dashes: --log-level debug, VIRTXD_LOG_LEVEL=debug, ` +
        `log-level = "debug". A flag overrides the variable, and both override the file.`,
    ),
    ...Object.entries(SETTING_GROUPS).map(([group, title]) =>
      section(title, settingEntries(group as SettingGroup))
    ),
    section("General", [
      [
        "--config <path>",
        `Read this TOML file.\n[VIRTXD_CONFIG; default: ${DEFAULT_CONFIG_PATH}, if it exists]`,
      ],
      [
        "--check-config",
        "Print the configuration that a start would use, and where each value comes from.",
      ],
      ["-h, --help", "Print this."],
      ["-V, --version", "Print the versions of virtxd and of the runtime in it."],
    ]),
    section("Files", [
      [DEFAULT_CONFIG_PATH, "the configuration, unless --config names another"],
      ["/run/virtxd/virtxd.sock", "the API as a unix socket"],
      [
        "/var/lib/virtxd/storage.json",
        "the id of this host's storage; remove it after you have replaced the storage at /vms",
      ],
      [
        "/var/lib/virtxd/pki",
        "the certificate and the keys of this host and, on a CA holder, the cluster CA: keep a copy",
      ],
      ["/var/lib/virtxd/access.json", "who has access to the cluster, as this host knew it last"],
      ["/var/lib/virtxd/seen-*.json", "how new the signed records on shared storage were"],
      ["/var/lib/virtxd/serf", "the keys of Serf, and the members that it knew last"],
      ["/etc/serf/virtxd.json", "the settings of Serf that virtxd init and virtxd join write"],
      [
        "/var/lib/virtxd/secrets",
        "definitions with passwords while they are being changed; only root can read them",
      ],
      [
        "/var/lib/virtxd/trash-secrets",
        "definitions with passwords of VMs in the trash; only root can read them",
      ],
      ["/var/lib/virtxd/mappings", "resource mappings for passthrough"],
      ["/var/lib/virtxd/dumps", "the memory of guests that virtx vm dump has written"],
      ["/var/lib/virtxd/audit", "the audit log of this host; virtx audit reads it"],
      ["/var/lib/virtxd/drain", "the last drain of this host: which VMs virtx host resume brings back"],
      ["/var/cache/virtxd", "the runtime, if the executable is a self-extracting one"],
      [
        "/vms",
        "shared storage: disks and images in /vms/ds, definitions of VMs in /vms/xml, UEFI variables in /vms/ds/nvram",
      ],
    ]),
    section("Signals", [
      [
        "TERM, INT",
        "Stop: finish running requests and operations first. A second signal stops at once.",
      ],
      ["USR1", "Switch the log level to debug, and back."],
      ["HUP", "Ignored. To apply a changed configuration, restart virtxd; VMs keep running."],
    ]),
    section("Exit codes", [
      ["0", "stopped by a signal"],
      ["64", "wrong usage"],
      ["69", "Serf, an address to listen at or, at the first start, libvirt is not available"],
      ["70", "an internal error in virtxd; the log has the details"],
      ["73", "the executable found no place to unpack itself"],
      ["77", "permission denied"],
      ["78", "wrong configuration"],
    ]),
    section("Examples", [
      ["virtxd --libvirt-uri test:///default", "Try the API without a hypervisor."],
      ["virtxd --listen 0.0.0.0:8080 --insecure", "Serve a trusted network, as openSUSE/virtx hosts do."],
      ["virtxd vm list", "Use the client. The API is described at /docs."],
      ["virtxd --check-config", "Show the settings that a restart would use."],
    ]),
  ].join("\n");
}

function settingEntries(group: SettingGroup): readonly (readonly [string, string])[] {
  return SETTING_NAMES.map((name) => ({ name, setting: settingOf(name) }))
    .filter(({ setting }) => setting.group === group)
    .map(({ name, setting }) => {
      const { flag, variable } = spellings(name);
      const { placeholder } = setting.type;
      const value = setting.type.toText(setting.default);
      return [
        placeholder ? `${flag} <${placeholder}>` : flag,
        `${setting.help}\n[${variable}; default: ${value}]`,
      ];
    });
}
