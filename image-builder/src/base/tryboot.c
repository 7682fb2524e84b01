// SPDX-License-Identifier: MIT OR GPL-2.0-only
/*
 * Passes the reboot argument "tryboot" to the Raspberry Pi's firmware, which then reads tryboot.txt instead of config.txt for
 * one boot. Raspberry Pi's kernel does this itself; Debian's kernels ignore the argument.
 */
#include <linux/module.h>
#include <linux/of.h>
#include <linux/reboot.h>
#include <linux/string.h>
#include <soc/bcm2835/raspberrypi-firmware.h>

#define SET_REBOOT_FLAGS 0x00038064
#define TRYBOOT_FLAG 1

static int request_tryboot(struct notifier_block *block, unsigned long event, void *argument)
{
	struct device_node *node;
	struct rpi_firmware *firmware;
	u32 flags = TRYBOOT_FLAG;
	int error = -ENODEV;

	if (event != SYS_RESTART || !argument || !strstr(argument, "tryboot"))
		return NOTIFY_DONE;

	node = of_find_compatible_node(NULL, NULL, "raspberrypi,bcm2835-firmware");
	firmware = node ? rpi_firmware_get(node) : NULL;
	of_node_put(node);
	if (firmware) {
		error = rpi_firmware_property(firmware, SET_REBOOT_FLAGS, &flags, sizeof(flags));
		rpi_firmware_put(firmware);
	}
	if (error)
		pr_err("tryboot: the request failed with error %d\n", error);
	else
		pr_emerg("tryboot: requested\n");
	return NOTIFY_DONE;
}

static struct notifier_block notifier = { .notifier_call = request_tryboot };

static int __init tryboot_init(void)
{
	return register_reboot_notifier(&notifier);
}

static void __exit tryboot_exit(void)
{
	unregister_reboot_notifier(&notifier);
}

module_init(tryboot_init);
module_exit(tryboot_exit);
MODULE_DESCRIPTION("Requests a trial boot from the Raspberry Pi's firmware");
MODULE_LICENSE("Dual MIT/GPL");
