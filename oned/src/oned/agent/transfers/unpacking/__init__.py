"""Unpacks and converts users' files. This code blocks, and runs in the process of ``download``.

archives     finds the disk inside tar and zip archives; begin here
compression  decompresses gzip, bzip2, xz and zstd
conversion   converts VMDK, VHD, VHDX and VDI to qcow2
readers      wraps streams that can be read only once
"""
