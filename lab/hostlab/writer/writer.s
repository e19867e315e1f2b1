# Like ../guest/tiny.s, but at each tick of the timer it also makes BURST writes of SECTORS sectors.
# They go round SLOTS slots, which are 64 KiB apart. A slot begins with two 32-bit numbers: the serial
# number of its last write, which comes from memory, and a count of its writes, which comes from the disk.
# So the counts add up to the highest serial number, unless a write was ever lost.
        .code16
        .set PM1_STATUS, 0x600
        .set PM1_ENABLE, 0x602
        .set PM1_CONTROL, 0x604
        .set POWER_BUTTON, 0x100
        .set POWER_OFF, 0x2000
        .set STACK, 0x7000              # not in the code's page, where writes are slow to emulate
        .set BUFFER, 0x8000
        .set SERIAL, BUFFER
        .set COUNT, BUFFER + 4
        .set STRIDE, 128
        .set READ, 0x4200
        .set WRITE, 0x4300

        xor %ax, %ax
        mov %ax, %ds
        mov %ax, %ss
        mov $STACK, %sp
        mov $POWER_BUTTON, %ax
        mov $PM1_ENABLE, %dx
        out %ax, %dx

        mov $1, %ebx                    # count this boot
        call read
        incw BUFFER
        call write

        xor %edi, %edi                  # continue after the highest serial number
        mov $SLOTS * STRIDE, %bx
scan:   call read
        cmp SERIAL, %edi
        cmovb SERIAL, %edi
        sub $STRIDE, %bx
        jnz scan

tick:   mov $BURST, %cx
next:   add $STRIDE, %bx
        call read
        inc %edi
        mov %edi, SERIAL
        incl COUNT
        call write
        cmp $SLOTS * STRIDE, %bx
        jne 1f
        xor %bx, %bx
1:      loop next

        sti
        hlt
        mov $PM1_STATUS, %dx
        in %dx, %ax
        test $POWER_BUTTON, %ax
        jz tick
        mov $POWER_OFF, %ax
        mov $PM1_CONTROL, %dx
        out %ax, %dx
        cli
        hlt

read:   mov $READ, %ax                  # at sector %ebx
        jmp 1f
write:  mov $WRITE, %ax
1:      pushl $0                        # the BIOS's disk address packet
        push %ebx
        pushl $BUFFER
        push $SECTORS
        push $16
        mov %sp, %si
        mov $0x80, %dl
        int $0x13
        add $16, %sp
        ret

        .org 510
        .word 0xaa55
