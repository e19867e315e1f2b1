# An installer of one sector. The BIOS loads it from the ISO, with the two sectors of the system behind it:
# the tiny guest, and its count of boots, which is 0.
        .code16
        .set LOADED, 0x7c00
        .set FIRST_DISK, 0x80
        .set RESET_CONTROL, 0xcf9

start:  xor %ax, %ax
        mov %ax, %ds
        mov %ax, %es
        mov $3, %ax                     # text mode, which clears the screen
        int $0x10
        mov $0x600, %ax                 # fill it
        mov $0x1f, %bh                  # white on blue
        xor %cx, %cx
        mov $0x184f, %dx
        int $0x10
        mov $LOADED + prompt - start, %si
        xor %bh, %bh
print:  lodsb
        mov $0xe, %ah
        int $0x10
        cmpb $0, (%si)
        jne print

        xor %ah, %ah                    # wait for a key
        int $0x16
        mov $0x302, %ax                 # write two sectors
        mov $1, %cx
        mov $FIRST_DISK, %dx
        mov $LOADED + 512, %bx
        int $0x13

        mov $6, %al                     # restart the machine
        mov $RESET_CONTROL, %dx
        out %al, %dx
halt:   hlt
        jmp halt

prompt: .asciz "Press a key to install the system onto the first disk."
        .org 512
