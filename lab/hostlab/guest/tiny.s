# A guest of one boot sector, for tests that need many VMs. It counts its boots in the first two
# bytes of the disk's second sector, and turns itself off when the power button is pressed.
        .code16
        .set PM1_STATUS, 0x600          # where SeaBIOS puts ACPI's registers, on pc and q35
        .set PM1_ENABLE, 0x602
        .set PM1_CONTROL, 0x604
        .set POWER_BUTTON, 0x100
        .set POWER_OFF, 0x2000
        .set BUFFER, 0x7e00
        .set ACPI_VECTOR, 4 * 0x71      # of IRQ 9

start:  xor %ax, %ax
        mov %ax, %ds
        mov %ax, %es
        push %dx                        # the boot drive
        mov $POWER_BUTTON, %ax          # first, so that a guest that has counted hears the button
        mov $PM1_ENABLE, %dx
        out %ax, %dx
        pop %dx

        xor %dh, %dh
        mov $2, %cx
        mov $BUFFER, %bx
        mov $0x201, %ax                 # read one sector
        int $0x13
        incw BUFFER
        mov $0x301, %ax                 # write it
        int $0x13

        cli
        mov $0x30, %al                  # stop the timer: its ticks take a tenth of a full host
        out %al, $0x43
        out %al, $0x40
        out %al, $0x40
        movl $0x7c00 + woken - start, ACPI_VECTOR
        mov $0xfb, %al                  # mask every interrupt but IRQ 9
        out %al, $0x21
        mov $0xfd, %al
        out %al, $0xa1
        jmp woken

idle:   mov $0x20, %al                  # end of interrupt
        out %al, $0xa0
        out %al, $0x20
        sti
        hlt
woken:  mov $BUFFER - 512, %sp          # an interrupt never returns
        mov $PM1_STATUS, %dx
        in %dx, %ax
        test $POWER_BUTTON, %ax
        jz idle
        mov $POWER_OFF, %ax
        mov $PM1_CONTROL, %dx
        out %ax, %dx
        jmp idle

        .org 510
        .word 0xaa55
