// SPDX-License-Identifier: GPL-2.0-or-later
/*
 * A guest without an operating system that writes, flushes and trims on every disk of PCI bus 0: virtio-blk,
 * virtio-scsi, LSI, AHCI and IDE. tcc compiles it, and trimming_guest.ts starts it in long mode.
 *
 * It writes the number n to the sector at n × 64 KiB of each disk and flushes that, about seven times a
 * second. In between it fills and trims a scratch area. As real systems do, it only trims a disk that offers
 * it. It sleeps while it waits, so it costs little CPU time.
 */
typedef unsigned char u8;
typedef unsigned short u16;
typedef unsigned int u32;
typedef unsigned long u64;

#define AT(type, address) (*(volatile type *)(u64)(address))

/* What the test reads. */
#define ACKNOWLEDGED AT(u32, 0x9000)
#define DISKS_FOUND AT(u32, 0x9004)
#define DISKS_TRIMMED AT(u32, 0x9008)
#define FAILED_REQUESTS AT(u32, 0x900c)

#define SECTOR_BYTES 512
#define CLUSTER_SECTORS 128
/* At 1 GiB, behind all numbers. */
#define SCRATCH_SECTOR 0x200000
/* QEMU takes one range of a TRIM in each round of its main loop, so these last for milliseconds. */
#define ATA_RANGES 1024
#define ROUNDS_PER_NUMBER 6

enum request { READ, WRITE, FLUSH, TRIM };

struct disk {
  /* Returns whether the request has succeeded. Reads and writes use one sector at DATA. */
  int (*send)(struct disk *, enum request, u32 sector);
  u32 base;      /* its registers: an I/O port, or an address for AHCI */
  u32 memory;    /* 32 KiB for its queue or command list */
  u32 queue;     /* virtio: which one takes requests */
  u32 queueSize;
  int offersTrim;
};

#define DATA 0x100000
#define RANGES 0x110000
#define COMMAND 0x120000
#define STATUS 0x121000
#define DISK_MEMORY 0x200000

static struct disk disks[8];
static int diskCount;

static void out8(u16 port, u8 value) { asm volatile("outb %%al, %%dx" : : "a"(value), "d"(port)); }
static void out16(u16 port, u16 value) { asm volatile("outw %%ax, %%dx" : : "a"(value), "d"(port)); }
static void out32(u16 port, u32 value) { asm volatile("outl %%eax, %%dx" : : "a"(value), "d"(port)); }
static u8 in8(u16 port) { u32 value; asm volatile("inb %%dx, %%al" : "=a"(value) : "d"(port)); return value; }
static u16 in16(u16 port) { u32 value; asm volatile("inw %%dx, %%ax" : "=a"(value) : "d"(port)); return value; }
static u32 in32(u16 port) { u32 value; asm volatile("inl %%dx, %%eax" : "=a"(value) : "d"(port)); return value; }

static void sleepOneTick(void) { asm volatile("sti; hlt; cli"); }

static void clear(u32 address, u32 bytes) {
  for (u32 at = 0; at < bytes; at += 4) AT(u32, address + at) = 0;
}

static void putBigEndian(u32 address, u32 value) {
  for (int at = 0; at < 4; at++) AT(u8, address + at) = value >> (24 - 8 * at);
}

/* Only the timer interrupts, 500 times a second. Its handler returns at once. */
static void startTimer(void) {
  const u32 handler = 0x3000, table = 0x4000, descriptor = 0x3010;
  AT(u16, handler) = 0xcf48; /* iretq */
  clear(table, 4096);
  for (int vector = 0x20; vector < 0x28; vector++) AT(u64, table + 16 * vector) = 0x8e0000080000UL | handler;
  AT(u16, descriptor) = 4095;
  AT(u64, descriptor + 2) = table;
  asm volatile(".byte 0x0f, 0x01, 0x18" : : "a"((u64)descriptor)); /* lidt (%rax) */
  out8(0x20, 0x11); out8(0x21, 0x20); out8(0x21, 4); out8(0x21, 3); /* the PIC, with automatic EOI */
  out8(0x21, 0xfe);
  out8(0x43, 0x34); out8(0x40, 2386 & 0xff); out8(0x40, 2386 >> 8);
}

/* The slot for a disk that may be there. It only counts after `diskCount++`. */
static struct disk *nextDisk(int (*send)(struct disk *, enum request, u32), u32 base, int offersTrim) {
  static u32 slots;
  struct disk *disk = &disks[diskCount];
  disk->send = send;
  disk->base = base;
  disk->memory = DISK_MEMORY + 0x8000 * slots++;
  disk->offersTrim = offersTrim;
  clear(disk->memory, 0x8000);
  return disk;
}

/* Legacy virtio (Virtio 1.1, 4.1.4.8). */

static void startVirtio(struct disk *disk, u32 queue, u32 features) {
  out8(disk->base + 18, 0);
  out8(disk->base + 18, 3);
  out32(disk->base + 4, features);
  out16(disk->base + 14, queue);
  disk->queue = queue;
  disk->queueSize = in16(disk->base + 12);
  out32(disk->base + 8, disk->memory >> 12);
  out8(disk->base + 18, 7);
}

static void describe(struct disk *disk, int index, u32 address, u32 bytes, int isWritten, int isLast) {
  u32 descriptor = disk->memory + 16 * index;
  AT(u64, descriptor) = address;
  AT(u32, descriptor + 8) = bytes;
  AT(u16, descriptor + 12) = (isWritten ? 2 : 0) | (isLast ? 0 : 1);
  AT(u16, descriptor + 14) = index + 1;
}

/* Every request begins with descriptor 0, so the ring of available ones stays all zeros. */
static void runVirtio(struct disk *disk) {
  u32 available = disk->memory + 16 * disk->queueSize;
  u32 used = (available + 6 + 2 * disk->queueSize + 4095) & ~4095;
  u16 count = AT(u16, available + 2) + 1;
  AT(u16, available + 2) = count;
  out16(disk->base + 16, disk->queue);
  while (AT(u16, used + 2) != count) sleepOneTick();
}

static int sendVirtioBlock(struct disk *disk, enum request request, u32 sector) {
  static const u32 types[] = {0, 1, 4, 11};
  int index = 0;
  AT(u64, COMMAND) = types[request];
  AT(u64, COMMAND + 8) = request == READ || request == WRITE ? sector : 0;
  AT(u64, COMMAND + 16) = sector;
  AT(u64, COMMAND + 24) = CLUSTER_SECTORS;
  describe(disk, index++, COMMAND, request == TRIM ? 32 : 16, 0, 0);
  if (request == READ || request == WRITE) describe(disk, index++, DATA, SECTOR_BYTES, request == READ, 0);
  describe(disk, index, STATUS, 1, 1, 1);
  runVirtio(disk);
  return AT(u8, STATUS) == 0;
}

/* SCSI: READ(10), WRITE(10), SYNCHRONIZE CACHE and UNMAP. */

#define UNMAP_LIST (COMMAND + 0x100)
#define UNMAP_BYTES 24

static void writeCdb(u32 cdb, enum request request, u32 sector) {
  static const u8 codes[] = {0x28, 0x2a, 0x35, 0x42};
  clear(COMMAND, 0x200);
  AT(u8, cdb) = codes[request];
  AT(u8, cdb + 8) = request == TRIM ? UNMAP_BYTES : request != FLUSH;
  if (request == READ || request == WRITE) putBigEndian(cdb + 2, sector);
  putBigEndian(UNMAP_LIST, (UNMAP_BYTES - 2) << 16 | 16);
  putBigEndian(UNMAP_LIST + 12, sector);
  putBigEndian(UNMAP_LIST + 16, CLUSTER_SECTORS);
}

static int sendVirtioScsi(struct disk *disk, enum request request, u32 sector) {
  int index = 0;
  writeCdb(COMMAND + 19, request, sector);
  AT(u32, COMMAND) = 0x00400001; /* target 0, LUN 0 */
  describe(disk, index++, COMMAND, 51, 0, 0);
  if (request == WRITE) describe(disk, index++, DATA, SECTOR_BYTES, 0, 0);
  if (request == TRIM) describe(disk, index++, UNMAP_LIST, UNMAP_BYTES, 0, 0);
  describe(disk, index++, STATUS, 108, 1, request != READ);
  if (request == READ) describe(disk, index, DATA, SECTOR_BYTES, 1, 1);
  runVirtio(disk);
  return AT(u16, STATUS + 10) == 0;
}

static void instruct(struct disk *disk, int line, u32 operation, u32 argument) {
  AT(u32, disk->memory + 8 * line) = operation;
  AT(u32, disk->memory + 8 * line + 4) = argument;
}

/* One script of the 53C895A takes a command to its end, as a real driver's does. */
static int sendLsi(struct disk *disk, enum request request, u32 sector) {
  const u32 identify = COMMAND + 0x20, message = STATUS + 4;
  u32 dispatch = disk->memory + 8 * 3, finish = disk->memory + 8 * 7, reconnect = disk->memory + 8 * 10;
  writeCdb(COMMAND, request, sector);
  AT(u8, identify) = 0xc0;
  AT(u8, STATUS) = 0xff;
  instruct(disk, 0, 0x41000000, 0); /* select target 0 */
  instruct(disk, 1, 0x06000001, identify);
  instruct(disk, 2, 0x0200000a, COMMAND);
  instruct(disk, 3, 0x870a0000, reconnect); /* jump if it has a message */
  instruct(disk, 4, 0x830a0000, finish);    /* jump if it has a status */
  if (request == TRIM) instruct(disk, 5, UNMAP_BYTES, UNMAP_LIST);
  else instruct(disk, 5, (request == WRITE ? 0 : 0x01000000) | SECTOR_BYTES, DATA);
  instruct(disk, 6, 0x80080000, dispatch);
  instruct(disk, 7, 0x03000001, STATUS);
  instruct(disk, 8, 0x07000001, message);
  instruct(disk, 9, 0x98080000, 0); /* interrupt */
  instruct(disk, 10, 0x07000002, message);
  instruct(disk, 11, 0x50000000, 0); /* wait until it reselects */
  instruct(disk, 12, 0x07000001, message);
  instruct(disk, 13, 0x80080000, dispatch);
  /* A flush ends in the data phase, and so jumps back. */
  out8(disk->base + 0x56, 0x80);
  out32(disk->base + 0xc0, dispatch);
  out32(disk->base + 0xc4, dispatch);
  out32(disk->base + 0x2c, disk->memory);
  while (!(in8(disk->base + 0x14) & 1)) sleepOneTick();
  in8(disk->base + 0x0c); in8(disk->base + 0x42); in8(disk->base + 0x43);
  return AT(u8, STATUS) == 0;
}

/* ATA: READ DMA EXT, WRITE DMA EXT, FLUSH CACHE EXT, DATA SET MANAGEMENT, and IDENTIFY DEVICE. */

#define IDENTIFY 4
#define OFFERS_TRIM (AT(u16, DATA + 2 * 169) & 1)
static const u8 ataCodes[] = {0x25, 0x35, 0xea, 0x06, 0xec};

static u32 ataBytes(int request) { return request == TRIM ? 8 * ATA_RANGES : SECTOR_BYTES; }

static int sendAhci(struct disk *disk, enum request request, u32 sector) {
  clear(COMMAND, 0x90);
  AT(u32, COMMAND) = 0x8027 | ataCodes[request] << 16 | (request == TRIM) << 24;
  AT(u32, COMMAND + 4) = 0x40000000 | (request == TRIM ? 0 : sector);
  AT(u32, COMMAND + 12) = ataBytes(request) / SECTOR_BYTES;
  AT(u32, COMMAND + 0x80) = request == TRIM ? RANGES : DATA;
  AT(u32, COMMAND + 0x8c) = ataBytes(request) - 1;
  AT(u32, disk->memory) = (request != FLUSH) << 16 | (request == WRITE || request == TRIM) << 6 | 5;
  AT(u32, disk->memory + 4) = 0;
  AT(u32, disk->memory + 8) = COMMAND;
  AT(u32, disk->base + 0x38) = 1;
  while (AT(u32, disk->base + 0x38) || AT(u32, disk->base + 0x20) & 0x88) sleepOneTick();
  return !(AT(u32, disk->base + 0x20) & 1);
}

/* The first channel's master. `base` is the bus master's port. */
static int sendIde(struct disk *disk, enum request request, u32 sector) {
  u32 address = request == TRIM ? 0 : sector;
  u8 direction = request == READ ? 8 : 0;
  AT(u32, disk->memory) = request == TRIM ? RANGES : DATA;
  AT(u32, disk->memory + 4) = 0x80000000 | ataBytes(request);
  out32(disk->base + 4, disk->memory);
  out8(0x1f6, 0x40);
  for (int port = 0x1f1; port <= 0x1f5; port++) out8(port, 0);
  out8(0x1f1, request == TRIM);
  out8(0x1f2, ataBytes(request) / SECTOR_BYTES);
  for (int at = 0; at < 3; at++) out8(0x1f3 + at, address >> 8 * at);
  out8(0x1f7, ataCodes[request]);
  if (request != FLUSH) out8(disk->base, direction | 1);
  while (in8(0x1f7) & 0x88) sleepOneTick();
  out8(disk->base, 0);
  return !(in8(0x1f7) & 1);
}

static u32 readPci(u32 function, u32 offset) {
  out32(0xcf8, 0x80000000 | function << 8 | offset);
  return in32(0xcfc);
}

static u32 barOf(u32 function, int bar) { return readPci(function, 0x10 + 4 * bar) & ~0xf; }

/* The first command after a reset only reports that reset. */
static int answers(struct disk *disk) { return disk->send(disk, READ, 0) || disk->send(disk, READ, 0); }

static void findDisks(u32 function) {
  u32 id = readPci(function, 0), deviceClass = readPci(function, 8) >> 16;
  if (deviceClass >> 8 != 1) return;
  readPci(function, 4);
  out16(0xcfc, 7); /* it may access memory */
  u32 port = barOf(function, 0);
  if (id == 0x10011af4) {
    const u32 flushes = 1 << 9, discards = 1 << 13;
    u32 features = in32(port) & (flushes | discards);
    startVirtio(nextDisk(sendVirtioBlock, port, features & discards), 0, features);
    diskCount++;
  } else if (id == 0x10041af4) {
    struct disk *disk = nextDisk(sendVirtioScsi, port, 1);
    startVirtio(disk, 2, 0);
    diskCount += answers(disk);
  } else if (id == 0x00121000) {
    out8(port + 0x14, 0x40);
    out8(port + 0x14, 0);
    diskCount += answers(nextDisk(sendLsi, port, 1));
  } else if (deviceClass == 0x0106) {
    struct disk *disk = nextDisk(sendAhci, barOf(function, 5) + 0x100, 0);
    AT(u32, disk->base + 0x18) &= ~0x11;
    AT(u64, disk->base) = disk->memory;
    AT(u64, disk->base + 8) = disk->memory + 0x1000;
    AT(u32, disk->base + 0x18) |= 0x11;
    sendAhci(disk, IDENTIFY, 0);
    disk->offersTrim = OFFERS_TRIM;
    diskCount++;
  } else if (deviceClass == 0x0101) {
    out8(0x1f6, 0x40);
    out8(0x1f7, ataCodes[IDENTIFY]);
    while (in8(0x1f7) & 0x80) sleepOneTick();
    if (!(in8(0x1f7) & 8)) return;
    for (int word = 0; word < 256; word++) AT(u16, DATA + 2 * word) = in16(0x1f0);
    nextDisk(sendIde, barOf(function, 4), OFFERS_TRIM);
    diskCount++;
  }
}

static void require(struct disk *disk, enum request request, u32 sector) {
  while (!disk->send(disk, request, sector)) FAILED_REQUESTS++;
}

/* The last disk is written last, so all disks have the numbers that it has. */
static u32 lastNumber(void) {
  for (u32 number = 1;; number++) {
    require(&disks[diskCount - 1], READ, number * CLUSTER_SECTORS);
    if (AT(u32, DATA) != number) return number - 1;
  }
}

/* An unused DMA page register, which the test reads and writes through QEMU's monitor. */
#define HOLD_PORT 0x81
#define ASKED_TO_HOLD 0x5a
#define HOLDING 0x5b

static void holdIfAsked(void) {
  if (in8(HOLD_PORT) != ASKED_TO_HOLD) return;
  out8(HOLD_PORT, HOLDING);
  while (in8(HOLD_PORT) == HOLDING) sleepOneTick();
}

void _start(void) {
  clear(0x9000, 16);
  startTimer();
  for (u32 function = 0; function < 256; function++) findDisks(function);
  DISKS_FOUND = diskCount;
  for (int at = 0; at < diskCount; at++) DISKS_TRIMMED += disks[at].offersTrim != 0;
  AT(u64, RANGES) = (u64)CLUSTER_SECTORS << 48 | SCRATCH_SECTOR;
  for (u64 at = 1; at < ATA_RANGES; at++) AT(u64, RANGES + 8 * at) = 8UL << 48 | (SCRATCH_SECTOR + 128 + 16 * at);

  for (u32 number = lastNumber();; number++) {
    ACKNOWLEDGED = number;
    holdIfAsked();
    AT(u32, DATA) = number + 1;
    for (int at = 0; at < diskCount; at++) {
      require(&disks[at], WRITE, (number + 1) * CLUSTER_SECTORS);
      require(&disks[at], FLUSH, 0);
      require(&disks[at], WRITE, SCRATCH_SECTOR);
    }
    for (int round = 0; round < ROUNDS_PER_NUMBER; round++) {
      for (int at = 0; at < diskCount; at++) {
        if (disks[at].offersTrim) require(&disks[at], TRIM, SCRATCH_SECTOR);
        else sleepOneTick();
      }
    }
  }
}
