// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../../model/error.ts";

/**
 * The C functions of libvirt that virtxd uses, each below its prototype (libvirt/libvirt-host.h, -domain.h,
 * -event.h, -stream.h, virterror.h). Functions that may wait for libvirtd or the event loop are
 * `nonblocking`: they run on a thread of Deno's pool and resolve later. Only functions that access local
 * memory are synchronous.
 *
 * The types are those of LP64, that is x86_64 and aarch64: C `long` has 64 bits, `unsigned int` 32, enums are
 * `int`. All functions exist in libvirt 9.0. Newer ones get `optional: true` and are null if they are
 * missing.
 */
const SYMBOLS = {
  // void virSetErrorFunc(void *userData, virErrorFunc handler);
  virSetErrorFunc: { parameters: ["pointer", "function"], result: "void" },
  // void virConnSetErrorFunc(virConnectPtr conn, void *userData, virErrorFunc handler);
  virConnSetErrorFunc: { parameters: ["pointer", "pointer", "pointer"], result: "void" },
  // int virConnCopyLastError(virConnectPtr conn, virErrorPtr to);
  virConnCopyLastError: { parameters: ["pointer", "buffer"], result: "i32" },
  // void virConnResetLastError(virConnectPtr conn);
  virConnResetLastError: { parameters: ["pointer"], result: "void" },
  // void virResetError(virErrorPtr err);
  virResetError: { parameters: ["buffer"], result: "void" },

  // int virEventRegisterDefaultImpl(void);
  virEventRegisterDefaultImpl: { parameters: [], result: "i32" },
  // int virEventAddTimeout(int frequency, virEventTimeoutCallback cb, void *opaque, virFreeCallback ff);
  virEventAddTimeout: { parameters: ["i32", "function", "pointer", "pointer"], result: "i32" },
  // void virEventUpdateTimeout(int timer, int frequency);
  virEventUpdateTimeout: { parameters: ["i32", "i32"], result: "void" },
  // int virEventRemoveTimeout(int timer);
  virEventRemoveTimeout: { parameters: ["i32"], result: "i32" },

  // virConnectPtr virConnectOpen(const char *name);
  virConnectOpen: { parameters: ["buffer"], result: "pointer", nonblocking: true },
  // virConnectPtr virConnectOpenAuth(const char *name, virConnectAuthPtr auth, unsigned int flags);
  virConnectOpenAuth: { parameters: ["buffer", "buffer", "u32"], result: "pointer", nonblocking: true },
  // int virConnectRef(virConnectPtr conn);
  virConnectRef: { parameters: ["pointer"], result: "i32" },
  // int virConnectClose(virConnectPtr conn);
  virConnectClose: { parameters: ["pointer"], result: "i32", nonblocking: true },
  // int virConnectIsAlive(virConnectPtr conn);
  virConnectIsAlive: { parameters: ["pointer"], result: "i32", nonblocking: true },
  // int virConnectSetKeepAlive(virConnectPtr conn, int interval, unsigned int count);
  virConnectSetKeepAlive: { parameters: ["pointer", "i32", "u32"], result: "i32", nonblocking: true },
  // int virConnectRegisterCloseCallback(virConnectPtr conn, virConnectCloseFunc cb, void *opaque,
  // virFreeCallback freecb);
  virConnectRegisterCloseCallback: {
    parameters: ["pointer", "function", "pointer", "pointer"],
    result: "i32",
    nonblocking: true,
  },
  // int virConnectUnregisterCloseCallback(virConnectPtr conn, virConnectCloseFunc cb);
  virConnectUnregisterCloseCallback: {
    parameters: ["pointer", "function"],
    result: "i32",
    nonblocking: true,
  },
  // int virConnectDomainEventRegisterAny(virConnectPtr conn, virDomainPtr dom, int eventID,
  //     virConnectDomainEventGenericCallback cb, void *opaque, virFreeCallback freecb);
  virConnectDomainEventRegisterAny: {
    parameters: ["pointer", "pointer", "i32", "function", "pointer", "pointer"],
    result: "i32",
    nonblocking: true,
  },
  // int virConnectDomainEventDeregisterAny(virConnectPtr conn, int callbackID);
  virConnectDomainEventDeregisterAny: { parameters: ["pointer", "i32"], result: "i32", nonblocking: true },

  // const char *virConnectGetType(virConnectPtr conn);
  virConnectGetType: { parameters: ["pointer"], result: "pointer", nonblocking: true },
  // int virConnectGetVersion(virConnectPtr conn, unsigned long *hvVer);
  virConnectGetVersion: { parameters: ["pointer", "buffer"], result: "i32", nonblocking: true },
  // int virConnectGetLibVersion(virConnectPtr conn, unsigned long *libVer);
  virConnectGetLibVersion: { parameters: ["pointer", "buffer"], result: "i32", nonblocking: true },
  // char *virConnectGetHostname(virConnectPtr conn);
  virConnectGetHostname: { parameters: ["pointer"], result: "pointer", nonblocking: true },
  // char *virConnectGetCapabilities(virConnectPtr conn);
  virConnectGetCapabilities: { parameters: ["pointer"], result: "pointer", nonblocking: true },
  // char *virConnectGetDomainCapabilities(virConnectPtr conn, const char *emulatorbin, const char *arch,
  //     const char *machine, const char *virttype, unsigned int flags);
  virConnectGetDomainCapabilities: {
    parameters: ["pointer", "buffer", "buffer", "buffer", "buffer", "u32"],
    result: "pointer",
    nonblocking: true,
  },
  // char *virConnectGetSysinfo(virConnectPtr conn, unsigned int flags);
  virConnectGetSysinfo: { parameters: ["pointer", "u32"], result: "pointer", nonblocking: true },
  // int virNodeGetInfo(virConnectPtr conn, virNodeInfoPtr info);
  virNodeGetInfo: { parameters: ["pointer", "buffer"], result: "i32", nonblocking: true },
  // int virConnectCompareHypervisorCPU(virConnectPtr conn, const char *emulator, const char *arch,
  //     const char *machine, const char *virttype, const char *xmlCPU, unsigned int flags);
  virConnectCompareHypervisorCPU: {
    parameters: ["pointer", "buffer", "buffer", "buffer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // char *virConnectBaselineCPU(virConnectPtr conn, const char **xmlCPUs, unsigned int ncpus,
  //     unsigned int flags);
  virConnectBaselineCPU: {
    parameters: ["pointer", "buffer", "u32", "u32"],
    result: "pointer",
    nonblocking: true,
  },
  // int virConnectListAllNetworks(virConnectPtr conn, virNetworkPtr **nets, unsigned int flags);
  virConnectListAllNetworks: { parameters: ["pointer", "buffer", "u32"], result: "i32", nonblocking: true },
  // const char *virNetworkGetName(virNetworkPtr network);
  virNetworkGetName: { parameters: ["pointer"], result: "pointer" },
  // int virNetworkFree(virNetworkPtr network);
  virNetworkFree: { parameters: ["pointer"], result: "i32" },

  // virStoragePoolPtr virStoragePoolLookupByName(virConnectPtr conn, const char *name);
  virStoragePoolLookupByName: { parameters: ["pointer", "buffer"], result: "pointer", nonblocking: true },
  // char *virStoragePoolGetXMLDesc(virStoragePoolPtr pool, unsigned int flags);
  virStoragePoolGetXMLDesc: { parameters: ["pointer", "u32"], result: "pointer", nonblocking: true },
  // int virStoragePoolFree(virStoragePoolPtr pool);
  virStoragePoolFree: { parameters: ["pointer"], result: "i32" },

  // virSecretPtr virSecretLookupByUUID(virConnectPtr conn, const unsigned char *uuid);
  virSecretLookupByUUID: { parameters: ["pointer", "buffer"], result: "pointer", nonblocking: true },
  // virSecretPtr virSecretLookupByUsage(virConnectPtr conn, int usageType, const char *usageID);
  virSecretLookupByUsage: {
    parameters: ["pointer", "i32", "buffer"],
    result: "pointer",
    nonblocking: true,
  },
  // virSecretPtr virSecretDefineXML(virConnectPtr conn, const char *xml, unsigned int flags);
  virSecretDefineXML: { parameters: ["pointer", "buffer", "u32"], result: "pointer", nonblocking: true },
  // int virSecretSetValue(virSecretPtr secret, const unsigned char *value, size_t size, unsigned int flags);
  virSecretSetValue: { parameters: ["pointer", "buffer", "usize", "u32"], result: "i32", nonblocking: true },
  // int virSecretUndefine(virSecretPtr secret);
  virSecretUndefine: { parameters: ["pointer"], result: "i32", nonblocking: true },
  // int virConnectListAllSecrets(virConnectPtr conn, virSecretPtr **secrets, unsigned int flags);
  virConnectListAllSecrets: { parameters: ["pointer", "buffer", "u32"], result: "i32", nonblocking: true },
  // int virSecretGetUsageType(virSecretPtr secret);
  virSecretGetUsageType: { parameters: ["pointer"], result: "i32" },
  // const char *virSecretGetUsageID(virSecretPtr secret);
  virSecretGetUsageID: { parameters: ["pointer"], result: "pointer" },
  // int virSecretGetUUID(virSecretPtr secret, unsigned char *buf);
  virSecretGetUUID: { parameters: ["pointer", "buffer"], result: "i32" },
  // int virSecretFree(virSecretPtr secret);
  virSecretFree: { parameters: ["pointer"], result: "i32" },
  // virNWFilterPtr virNWFilterLookupByName(virConnectPtr conn, const char *name);
  virNWFilterLookupByName: { parameters: ["pointer", "buffer"], result: "pointer", nonblocking: true },
  // int virNWFilterFree(virNWFilterPtr nwfilter);
  virNWFilterFree: { parameters: ["pointer"], result: "i32" },

  // int virConnectListAllDomains(virConnectPtr conn, virDomainPtr **domains, unsigned int flags);
  virConnectListAllDomains: { parameters: ["pointer", "buffer", "u32"], result: "i32", nonblocking: true },
  // int virConnectGetAllDomainStats(virConnectPtr conn, unsigned int stats, virDomainStatsRecordPtr
  // **retStats,
  //     unsigned int flags);
  virConnectGetAllDomainStats: {
    parameters: ["pointer", "u32", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainListGetStats(virDomainPtr *doms, unsigned int stats, virDomainStatsRecordPtr **retStats,
  //     unsigned int flags);
  virDomainListGetStats: {
    parameters: ["buffer", "u32", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // void virDomainStatsRecordListFree(virDomainStatsRecordPtr *stats);
  virDomainStatsRecordListFree: { parameters: ["pointer"], result: "void", nonblocking: true },

  // virDomainPtr virDomainLookupByUUID(virConnectPtr conn, const unsigned char *uuid);
  virDomainLookupByUUID: { parameters: ["pointer", "buffer"], result: "pointer", nonblocking: true },
  // virDomainPtr virDomainDefineXMLFlags(virConnectPtr conn, const char *xml, unsigned int flags);
  virDomainDefineXMLFlags: { parameters: ["pointer", "buffer", "u32"], result: "pointer", nonblocking: true },
  // int virDomainUndefineFlags(virDomainPtr domain, unsigned int flags);
  virDomainUndefineFlags: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // int virDomainFree(virDomainPtr domain);
  virDomainFree: { parameters: ["pointer"], result: "i32" },
  // int virDomainGetUUID(virDomainPtr domain, unsigned char *uuid);
  virDomainGetUUID: { parameters: ["pointer", "buffer"], result: "i32" },
  // const char *virDomainGetName(virDomainPtr domain);
  virDomainGetName: { parameters: ["pointer"], result: "pointer" },
  // char *virDomainGetXMLDesc(virDomainPtr domain, unsigned int flags);
  virDomainGetXMLDesc: { parameters: ["pointer", "u32"], result: "pointer", nonblocking: true },
  // int virDomainGetState(virDomainPtr domain, int *state, int *reason, unsigned int flags);
  virDomainGetState: { parameters: ["pointer", "buffer", "buffer", "u32"], result: "i32", nonblocking: true },
  // char *virDomainGetMetadata(virDomainPtr domain, int type, const char *uri, unsigned int flags);
  virDomainGetMetadata: {
    parameters: ["pointer", "i32", "buffer", "u32"],
    result: "pointer",
    nonblocking: true,
  },
  // int virDomainGetInfo(virDomainPtr domain, virDomainInfoPtr info);
  virDomainGetInfo: { parameters: ["pointer", "buffer"], result: "i32", nonblocking: true },
  // int virDomainGetControlInfo(virDomainPtr domain, virDomainControlInfoPtr info, unsigned int flags);
  virDomainGetControlInfo: { parameters: ["pointer", "buffer", "u32"], result: "i32", nonblocking: true },
  // int virDomainGetDiskErrors(virDomainPtr dom, virDomainDiskErrorPtr errors, unsigned int maxerrors,
  //     unsigned int flags);
  virDomainGetDiskErrors: {
    parameters: ["pointer", "buffer", "u32", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainIsActive(virDomainPtr dom);
  virDomainIsActive: { parameters: ["pointer"], result: "i32", nonblocking: true },
  // int virDomainIsPersistent(virDomainPtr dom);
  virDomainIsPersistent: { parameters: ["pointer"], result: "i32", nonblocking: true },
  // int virDomainCreateWithFlags(virDomainPtr domain, unsigned int flags);
  virDomainCreateWithFlags: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // virDomainPtr virDomainCreateXML(virConnectPtr conn, const char *xmlDesc, unsigned int flags);
  virDomainCreateXML: { parameters: ["pointer", "buffer", "u32"], result: "pointer", nonblocking: true },
  // int virDomainCoreDump(virDomainPtr domain, const char *to, unsigned int flags);
  virDomainCoreDump: { parameters: ["pointer", "buffer", "u32"], result: "i32", nonblocking: true },
  // int virDomainReset(virDomainPtr domain, unsigned int flags);
  virDomainReset: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // int virDomainInjectNMI(virDomainPtr domain, unsigned int flags);
  virDomainInjectNMI: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // int virDomainSendKey(virDomainPtr domain, unsigned int codeset, unsigned int holdtime,
  //     unsigned int *keycodes, int nkeycodes, unsigned int flags);
  virDomainSendKey: {
    parameters: ["pointer", "u32", "u32", "buffer", "i32", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainFSTrim(virDomainPtr dom, const char *mountPoint, unsigned long long minimum,
  //     unsigned int flags);
  virDomainFSTrim: { parameters: ["pointer", "buffer", "u64", "u32"], result: "i32", nonblocking: true },
  // int virDomainBlockCopy(virDomainPtr dom, const char *disk, const char *destxml,
  //     virTypedParameterPtr params, int nparams, unsigned int flags);
  virDomainBlockCopy: {
    parameters: ["pointer", "buffer", "buffer", "buffer", "i32", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainGetBlockJobInfo(virDomainPtr dom, const char *disk, virDomainBlockJobInfoPtr info,
  //     unsigned int flags);
  virDomainGetBlockJobInfo: {
    parameters: ["pointer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainBlockJobSetSpeed(virDomainPtr dom, const char *disk, unsigned long bandwidth,
  //     unsigned int flags);
  virDomainBlockJobSetSpeed: {
    parameters: ["pointer", "buffer", "u64", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainBlockJobAbort(virDomainPtr dom, const char *disk, unsigned int flags);
  virDomainBlockJobAbort: { parameters: ["pointer", "buffer", "u32"], result: "i32", nonblocking: true },
  // int virDomainBlockPull(virDomainPtr dom, const char *disk, unsigned long bandwidth, unsigned int flags);
  virDomainBlockPull: { parameters: ["pointer", "buffer", "u64", "u32"], result: "i32", nonblocking: true },
  // int virDomainBlockCommit(virDomainPtr dom, const char *disk, const char *base, const char *top,
  //     unsigned long bandwidth, unsigned int flags);
  virDomainBlockCommit: {
    parameters: ["pointer", "buffer", "buffer", "buffer", "u64", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // virDomainSnapshotPtr virDomainSnapshotCreateXML(virDomainPtr domain, const char *xmlDesc,
  //     unsigned int flags);
  virDomainSnapshotCreateXML: {
    parameters: ["pointer", "buffer", "u32"],
    result: "pointer",
    nonblocking: true,
  },
  // int virDomainSnapshotFree(virDomainSnapshotPtr snapshot);
  virDomainSnapshotFree: { parameters: ["pointer"], result: "i32" },
  // char *virDomainSaveImageGetXMLDesc(virConnectPtr conn, const char *file, unsigned int flags);
  virDomainSaveImageGetXMLDesc: {
    parameters: ["pointer", "buffer", "u32"],
    result: "pointer",
    nonblocking: true,
  },
  // int virDomainRestoreFlags(virConnectPtr conn, const char *from, const char *dxml, unsigned int flags);
  virDomainRestoreFlags: {
    parameters: ["pointer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainBackupBegin(virDomainPtr domain, const char *backupXML, const char *checkpointXML,
  //     unsigned int flags);
  virDomainBackupBegin: {
    parameters: ["pointer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // virDomainCheckpointPtr virDomainCheckpointCreateXML(virDomainPtr domain, const char *xmlDesc,
  //     unsigned int flags);
  virDomainCheckpointCreateXML: {
    parameters: ["pointer", "buffer", "u32"],
    result: "pointer",
    nonblocking: true,
  },
  // virDomainCheckpointPtr virDomainCheckpointLookupByName(virDomainPtr domain, const char *name,
  //     unsigned int flags);
  virDomainCheckpointLookupByName: {
    parameters: ["pointer", "buffer", "u32"],
    result: "pointer",
    nonblocking: true,
  },
  // int virDomainCheckpointDelete(virDomainCheckpointPtr checkpoint, unsigned int flags);
  virDomainCheckpointDelete: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // char *virDomainCheckpointGetXMLDesc(virDomainCheckpointPtr checkpoint, unsigned int flags);
  virDomainCheckpointGetXMLDesc: { parameters: ["pointer", "u32"], result: "pointer", nonblocking: true },
  // int virDomainCheckpointFree(virDomainCheckpointPtr checkpoint);
  virDomainCheckpointFree: { parameters: ["pointer"], result: "i32" },
  // int virDomainFSFreeze(virDomainPtr dom, const char **mountpoints, unsigned int count, unsigned int
  // flags);
  virDomainFSFreeze: { parameters: ["pointer", "buffer", "u32", "u32"], result: "i32", nonblocking: true },
  // int virDomainFSThaw(virDomainPtr dom, const char **mountpoints, unsigned int count, unsigned int flags);
  virDomainFSThaw: { parameters: ["pointer", "buffer", "u32", "u32"], result: "i32", nonblocking: true },
  // int virDomainShutdownFlags(virDomainPtr domain, unsigned int flags);
  virDomainShutdownFlags: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // int virDomainDestroyFlags(virDomainPtr domain, unsigned int flags);
  virDomainDestroyFlags: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // int virDomainGetBlockInfo(virDomainPtr dom, const char *disk, virDomainBlockInfoPtr info,
  //     unsigned int flags);
  virDomainGetBlockInfo: {
    parameters: ["pointer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainBlockResize(virDomainPtr dom, const char *disk, unsigned long long size,
  //     unsigned int flags);
  virDomainBlockResize: { parameters: ["pointer", "buffer", "u64", "u32"], result: "i32", nonblocking: true },
  // int virDomainSuspend(virDomainPtr domain);
  virDomainSuspend: { parameters: ["pointer"], result: "i32", nonblocking: true },
  // int virDomainResume(virDomainPtr domain);
  virDomainResume: { parameters: ["pointer"], result: "i32", nonblocking: true },
  // int virDomainGetAutostart(virDomainPtr domain, int *autostart);
  virDomainGetAutostart: { parameters: ["pointer", "buffer"], result: "i32", nonblocking: true },
  // int virDomainGetAutostartOnce(virDomainPtr domain, int *autostart); since libvirt 11.2
  virDomainGetAutostartOnce: {
    parameters: ["pointer", "buffer"],
    result: "i32",
    nonblocking: true,
    optional: true,
  },
  // Null if the library lacks that function. Deno does not report this for a nonblocking function.
  hasAutostartOnce: { name: "virDomainGetAutostartOnce", parameters: [], result: "void", optional: true },
  // int virDomainSetAutostart(virDomainPtr domain, int autostart);
  virDomainSetAutostart: { parameters: ["pointer", "i32"], result: "i32", nonblocking: true },
  // int virDomainManagedSave(virDomainPtr dom, unsigned int flags);
  virDomainManagedSave: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // int virDomainManagedSaveRemove(virDomainPtr dom, unsigned int flags);
  virDomainManagedSaveRemove: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // int virDomainHasManagedSaveImage(virDomainPtr dom, unsigned int flags);
  virDomainHasManagedSaveImage: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // int virDomainSnapshotListNames(virDomainPtr domain, char **names, int nameslen, unsigned int flags);
  virDomainSnapshotListNames: {
    parameters: ["pointer", "buffer", "i32", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainSnapshotNum(virDomainPtr domain, unsigned int flags);
  virDomainSnapshotNum: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // int virDomainListAllCheckpoints(virDomainPtr domain, virDomainCheckpointPtr **checkpoints, unsigned int
  // flags);
  virDomainListAllCheckpoints: {
    parameters: ["pointer", "pointer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainAttachDeviceFlags(virDomainPtr domain, const char *xml, unsigned int flags);
  virDomainAttachDeviceFlags: { parameters: ["pointer", "buffer", "u32"], result: "i32", nonblocking: true },
  // int virDomainDetachDeviceFlags(virDomainPtr domain, const char *xml, unsigned int flags);
  virDomainDetachDeviceFlags: { parameters: ["pointer", "buffer", "u32"], result: "i32", nonblocking: true },
  // int virDomainSetMetadata(virDomainPtr domain, int type, const char *metadata, const char *key, const char
  // *uri,
  //     unsigned int flags);
  virDomainSetMetadata: {
    parameters: ["pointer", "i32", "buffer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },

  // int virDomainUpdateDeviceFlags(virDomainPtr domain, const char *xml, unsigned int flags);
  virDomainUpdateDeviceFlags: { parameters: ["pointer", "buffer", "u32"], result: "i32", nonblocking: true },
  // int virDomainAddIOThread(virDomainPtr domain, unsigned int iothread_id, unsigned int flags);
  virDomainAddIOThread: { parameters: ["pointer", "u32", "u32"], result: "i32", nonblocking: true },
  // int virDomainSetVcpusFlags(virDomainPtr domain, unsigned int nvcpus, unsigned int flags);
  virDomainSetVcpusFlags: { parameters: ["pointer", "u32", "u32"], result: "i32", nonblocking: true },
  // int virDomainSetMemoryStatsPeriod(virDomainPtr domain, int period, unsigned int flags);
  virDomainSetMemoryStatsPeriod: { parameters: ["pointer", "i32", "u32"], result: "i32", nonblocking: true },
  // int virDomainSetMemoryFlags(virDomainPtr domain, unsigned long memory, unsigned int flags);
  virDomainSetMemoryFlags: { parameters: ["pointer", "u64", "u32"], result: "i32", nonblocking: true },
  // int virDomainSetBlockIoTune(virDomainPtr dom, const char *disk, virTypedParameterPtr params,
  //     int nparams, unsigned int flags);
  virDomainSetBlockIoTune: {
    parameters: ["pointer", "buffer", "buffer", "i32", "u32"],
    result: "i32",
    nonblocking: true,
  },

  // int virDomainAgentSetResponseTimeout(virDomainPtr domain, int timeout, unsigned int flags);
  virDomainAgentSetResponseTimeout: {
    parameters: ["pointer", "i32", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainGetGuestInfo(virDomainPtr domain, unsigned int types, virTypedParameterPtr *params,
  //     int *nparams, unsigned int flags);
  virDomainGetGuestInfo: {
    parameters: ["pointer", "u32", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainInterfaceAddresses(virDomainPtr dom, virDomainInterfacePtr **ifaces, unsigned int source,
  //     unsigned int flags);
  virDomainInterfaceAddresses: {
    parameters: ["pointer", "buffer", "u32", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // void virDomainInterfaceFree(virDomainInterfacePtr iface);
  virDomainInterfaceFree: { parameters: ["pointer"], result: "void" },
  // int virDomainSetUserPassword(virDomainPtr dom, const char *user, const char *password,
  //     unsigned int flags);
  virDomainSetUserPassword: {
    parameters: ["pointer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainAuthorizedSSHKeysGet(virDomainPtr domain, const char *user, char ***keys,
  //     unsigned int flags);
  virDomainAuthorizedSSHKeysGet: {
    parameters: ["pointer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainAuthorizedSSHKeysSet(virDomainPtr domain, const char *user, const char **keys,
  //     unsigned int nkeys, unsigned int flags);
  virDomainAuthorizedSSHKeysSet: {
    parameters: ["pointer", "buffer", "buffer", "u32", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainGetTime(virDomainPtr dom, long long *seconds, unsigned int *nseconds, unsigned int flags);
  virDomainGetTime: { parameters: ["pointer", "buffer", "buffer", "u32"], result: "i32", nonblocking: true },
  // int virDomainSetTime(virDomainPtr dom, long long seconds, unsigned int nseconds, unsigned int flags);
  virDomainSetTime: { parameters: ["pointer", "i64", "u32", "u32"], result: "i32", nonblocking: true },

  // int virDomainMigrateToURI3(virDomainPtr domain, const char *dconnuri, virTypedParameterPtr params,
  //     unsigned int nparams, unsigned int flags);
  virDomainMigrateToURI3: {
    parameters: ["pointer", "buffer", "buffer", "u32", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainMigrateSetMaxDowntime(virDomainPtr domain, unsigned long long downtime, unsigned int flags);
  virDomainMigrateSetMaxDowntime: { parameters: ["pointer", "u64", "u32"], result: "i32", nonblocking: true },
  // int virDomainMigrateStartPostCopy(virDomainPtr domain, unsigned int flags);
  virDomainMigrateStartPostCopy: { parameters: ["pointer", "u32"], result: "i32", nonblocking: true },
  // int virDomainAbortJob(virDomainPtr domain);
  virDomainAbortJob: { parameters: ["pointer"], result: "i32", nonblocking: true },
  // int virDomainGetJobStats(virDomainPtr domain, int *type, virTypedParameterPtr *params, int *nparams,
  //     unsigned int flags);
  virDomainGetJobStats: {
    parameters: ["pointer", "buffer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainBlockStatsFlags(virDomainPtr dom, const char *disk, virTypedParameterPtr params,
  //     int *nparams, unsigned int flags);
  virDomainBlockStatsFlags: {
    parameters: ["pointer", "buffer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // void virTypedParamsFree(virTypedParameterPtr params, int nparams);
  virTypedParamsFree: { parameters: ["pointer", "i32"], result: "void" },

  // int virDomainOpenConsole(virDomainPtr dom, const char *dev_name, virStreamPtr st, unsigned int flags);
  virDomainOpenConsole: {
    parameters: ["pointer", "buffer", "pointer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainMemoryPeek(virDomainPtr dom, unsigned long long start, size_t size, void *buffer,
  //     unsigned int flags);
  virDomainMemoryPeek: {
    parameters: ["pointer", "u64", "usize", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
  // int virDomainOpenGraphicsFD(virDomainPtr dom, unsigned int idx, unsigned int flags);
  virDomainOpenGraphicsFD: { parameters: ["pointer", "u32", "u32"], result: "i32", nonblocking: true },
  // char *virDomainScreenshot(virDomainPtr domain, virStreamPtr stream, unsigned int screen,
  //     unsigned int flags);
  virDomainScreenshot: {
    parameters: ["pointer", "pointer", "u32", "u32"],
    result: "pointer",
    nonblocking: true,
  },
  // virStreamPtr virStreamNew(virConnectPtr conn, unsigned int flags);
  virStreamNew: { parameters: ["pointer", "u32"], result: "pointer" },
  // int virStreamRecv(virStreamPtr st, char *data, size_t nbytes); of a non-blocking stream: takes what has
  // arrived, if something has, and waits for nothing
  virStreamRecv: { parameters: ["pointer", "buffer", "usize"], result: "i32" },
  // The same function for a blocking stream
  streamRecvOnPool: {
    name: "virStreamRecv",
    parameters: ["pointer", "buffer", "usize"],
    result: "i32",
    nonblocking: true,
  },
  // int virStreamFinish(virStreamPtr st);
  virStreamFinish: { parameters: ["pointer"], result: "i32", nonblocking: true },
  // int virStreamSend(virStreamPtr st, const char *data, size_t nbytes);
  virStreamSend: { parameters: ["pointer", "buffer", "usize"], result: "i32", nonblocking: true },
  // int virStreamEventAddCallback(virStreamPtr stream, int events, virStreamEventCallback cb, void *opaque,
  //     virFreeCallback ff);
  virStreamEventAddCallback: {
    parameters: ["pointer", "i32", "function", "pointer", "pointer"],
    result: "i32",
  },
  // int virStreamEventUpdateCallback(virStreamPtr stream, int events);
  virStreamEventUpdateCallback: { parameters: ["pointer", "i32"], result: "i32" },
  // int virStreamEventRemoveCallback(virStreamPtr stream);
  virStreamEventRemoveCallback: { parameters: ["pointer"], result: "i32" },
  // int virStreamAbort(virStreamPtr st);
  virStreamAbort: { parameters: ["pointer"], result: "i32", nonblocking: true },
  // int virStreamFree(virStreamPtr st);
  virStreamFree: { parameters: ["pointer"], result: "i32" },

  // int virDomainQemuMonitorCommand(virDomainPtr domain, const char *cmd, char **result, unsigned int flags);
  // of libvirt-qemu.so.0
  virDomainQemuMonitorCommand: {
    parameters: ["pointer", "buffer", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
    optional: true,
  },

  // These are of GLib, which libvirt brings along (glib/gmain.h).
  // GMainLoop *g_main_loop_new(GMainContext *context, gboolean is_running);
  g_main_loop_new: { parameters: ["pointer", "i32"], result: "pointer" },
  // void g_main_loop_run(GMainLoop *loop);
  g_main_loop_run: { parameters: ["pointer"], result: "void", nonblocking: true },
  // void g_main_loop_quit(GMainLoop *loop);
  g_main_loop_quit: { parameters: ["pointer"], result: "void" },
  // void g_main_loop_unref(GMainLoop *loop);
  g_main_loop_unref: { parameters: ["pointer"], result: "void" },

  // void free(void *ptr); of libc, which libvirt brings along: for the strings and arrays that libvirt hands
  // over
  free: { parameters: ["pointer"], result: "void" },
  // The same function as an error handler `void (*)(void *userData, virErrorPtr)` that does nothing:
  // free(NULL)
  ignoreError: { name: "free", type: "pointer" },
} as const satisfies Deno.ForeignLibraryInterface;

/** The loaded library. Call `close()` when nothing uses it any more. */
export type LibvirtLibrary = Deno.DynamicLibrary<typeof SYMBOLS>;

/** libvirt's functions. */
export type Libvirt = LibvirtLibrary["symbols"];

/**
 * The library's paths in distributions: Debian's multiarch directory, lib64 in Fedora and SUSE, lib in
 * others.
 */
export const LIBVIRT_PATHS: readonly string[] = [
  `/usr/lib/${Deno.build.arch}-linux-gnu/libvirt.so.0`,
  "/usr/lib64/libvirt.so.0",
  "/usr/lib/libvirt.so.0",
];

/**
 * Loads libvirt from the first path that has it. The paths are absolute, so that neither the working
 * directory nor the environment decides what is loaded.
 *
 * @throws VirtxError `unavailable` with the paths that were tried
 */
export function loadLibvirt(paths: readonly string[] = LIBVIRT_PATHS): LibvirtLibrary {
  const failures: string[] = [];
  for (const path of paths) {
    try {
      return withQemuFunctions(path) ?? Deno.dlopen(path, SYMBOLS);
    } catch (error) {
      failures.push(errorMessage(error));
    }
  }
  throw new VirtxError(
    "unavailable",
    `Cannot load libvirt's client library (Debian: package libvirt0): ${failures.join("; ")}`,
  );
}

/**
 * libvirt-qemu.so.0 brings libvirt.so.0 along. It cannot be loaded on demand: after an upgrade of the
 * package, it would not fit the libvirt that this process has.
 */
function withQemuFunctions(path: string): LibvirtLibrary | undefined {
  try {
    return Deno.dlopen(path.replace(/libvirt\.so\.0$/, "libvirt-qemu.so.0"), SYMBOLS);
  } catch {
    return undefined;
  }
}
