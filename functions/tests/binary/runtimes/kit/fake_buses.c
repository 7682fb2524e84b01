// Preloaded into Python, this stands in for the kernel's bus drivers. /dev/i2c-1 has a chip with 256 registers at 0x48,
// and /dev/spidev0.0 has an MCP3008 whose channel N reads 100 * N. All other buses are missing.
#define _GNU_SOURCE
#include <errno.h>
#include <linux/fcntl.h>
#include <linux/i2c-dev.h>
#include <linux/i2c.h>
#include <linux/spi/spidev.h>
#include <stdint.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static uint8_t registers[256 + I2C_SMBUS_BLOCK_MAX], selected, spi_mode;
static uint32_t spi_speed = 32000000;
static uintptr_t address;

static int fail(int error) {
    errno = error;
    return -1;
}

int open(const char *path, int flags, int mode) {
    if (!strcmp(path, "/dev/i2c-1") || !strcmp(path, "/dev/spidev0.0")) {
        address = 0;
        path = "/dev/null";
    } else if (!strncmp(path, "/dev/i2c", 8) || !strncmp(path, "/dev/spi", 8)) {
        return fail(ENOENT);
    }
    return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

int open64(const char *path, int flags, int mode) { return open(path, flags, mode); }

static int i2c_transfer(struct i2c_smbus_ioctl_data *message) {
    int is_read = message->read_write == I2C_SMBUS_READ;
    if (address != 0x48) return fail(EREMOTEIO);
    if (message->size != I2C_SMBUS_BYTE || !is_read) selected = message->command;
    if (message->size <= I2C_SMBUS_BYTE && !is_read) return 0;
    uint8_t *data = message->data->block;
    size_t length = message->size == I2C_SMBUS_WORD_DATA ? 2 : 1;
    if (message->size > I2C_SMBUS_BLOCK_DATA) length = *data++;
    memcpy(is_read ? data : registers + selected, is_read ? registers + selected : data, length);
    return 0;
}

static int spi_transfer(struct spi_ioc_transfer *message) {
    uint8_t *sent = (uint8_t *)(uintptr_t)message->tx_buf, *received = (uint8_t *)(uintptr_t)message->rx_buf;
    if (message->len != 3 || sent[0] != 1 || message->speed_hz > 3600000) return fail(EINVAL);
    int value = 100 * (sent[1] >> 4 & 7);
    memcpy(received, (uint8_t[]){0, value >> 8, value & 255}, 3);
    return 3;
}

int ioctl(int descriptor, unsigned long request, void *argument) {
    switch (request) {
    case I2C_SMBUS: return i2c_transfer(argument);
    case I2C_FUNCS: *(unsigned long *)argument = I2C_FUNC_SMBUS_EMUL; return 0;
    case I2C_SLAVE: address = (uintptr_t)argument & 0x7f; return 0;
    case SPI_IOC_MESSAGE(1): return spi_transfer(argument);
    case SPI_IOC_RD_BITS_PER_WORD: *(uint8_t *)argument = 8; return 0;
    case SPI_IOC_RD_MODE: *(uint8_t *)argument = spi_mode; return 0;
    case SPI_IOC_WR_MODE: spi_mode = *(uint8_t *)argument; return 0;
    case SPI_IOC_RD_MAX_SPEED_HZ: *(uint32_t *)argument = spi_speed; return 0;
    case SPI_IOC_WR_MAX_SPEED_HZ: spi_speed = *(uint32_t *)argument; return 0;
    default: return syscall(SYS_ioctl, descriptor, request, argument);
    }
}
