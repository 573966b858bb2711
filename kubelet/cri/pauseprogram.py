"""Assembles the executable of pause processes: a 200-byte ELF program that sleeps forever.

It ignores SIGCHLD, so when it is PID 1 of a shared PID namespace the kernel reaps the pod's orphaned processes.
"""

import struct

_BASE = 0x400000
_ELF_HEADER_SIZE = 64
_PROGRAM_HEADER_SIZE = 56
_HEADERS = _ELF_HEADER_SIZE + _PROGRAM_HEADER_SIZE
_IGNORE = struct.pack("<QQQQ", 1, 0, 0, 0)  # struct sigaction: SIG_IGN, no flags, no restorer, no mask
_EM_X86_64 = 62
_EM_AARCH64 = 183
_MACHINES = {"amd64": _EM_X86_64, "x86_64": _EM_X86_64, "arm64": _EM_AARCH64, "aarch64": _EM_AARCH64}
_ET_EXEC = 2
_EV_CURRENT = 1
_PT_LOAD = 1
_READ_EXECUTE = 5  # PF_R | PF_X
_PAGE_SIZE = 0x1000
_NOBODY = 65535
_SVC = 0xD4000001


def _amd64() -> bytes:
    """Return amd64 code for ``rt_sigaction(SIGCHLD, ignore, NULL, 8); for (;;) pause();``."""
    before = bytes.fromhex("b80d000000 bf11000000 488d35")  # mov eax,13; mov edi,17; lea rsi,[rip+...]
    after = bytes.fromhex("31d2 41ba08000000 0f05")  # xor edx,edx; mov r10d,8; syscall
    loop = bytes.fromhex("b822000000 0f05 ebf7")  # mov eax,34; syscall; jmp back
    return before + struct.pack("<i", len(after) + len(loop)) + after + loop


def _amd64_join() -> bytes:
    """Return amd64 code for ``setns(open(argv[1], O_RDONLY), 0); setuid(_NOBODY);`` that exits with any errno."""
    call = bytes.fromhex("0f05 85c0 790b")  # syscall; test eax,eax; jns past the exit
    call += bytes.fromhex("f7d8 89c7 b83c000000 0f05")  # neg eax; mov edi,eax; mov eax,60; syscall
    open_file = bytes.fromhex("488b7c2410 31f6 b802000000")  # mov rdi,[rsp+16]; xor esi,esi; mov eax,2
    setns = bytes.fromhex("89c7 b834010000")  # mov edi,eax; mov eax,308
    setuid = bytes.fromhex("b869000000 bf") + struct.pack("<I", _NOBODY)  # mov eax,105; mov edi,...
    return open_file + call + setns + call + setuid + call


def _mov(register: int, value: int) -> int:
    return 0xD2800000 | value << 5 | register


def _arm64_join() -> bytes:
    """Return the arm64 counterpart of :func:`_amd64_join`."""
    sys_openat = 56
    sys_exit = 93
    sys_setuid = 146
    sys_setns = 268
    call = [_SVC, 0xB6F80080, 0xCB0003E0, _mov(8, sys_exit), _SVC]  # tbz x0,#63,past the exit; neg x0,x0
    code = [0xF9400BE1, _mov(2, 0), _mov(8, sys_openat), *call]  # ldr x1,[sp,#16]; an absolute path needs no x0
    code += [_mov(1, 0), _mov(8, sys_setns), *call]
    code += [_mov(0, _NOBODY), _mov(8, sys_setuid), *call]
    return struct.pack(f"<{len(code)}I", *code)


def _arm64() -> bytes:
    """Return arm64 code for ``rt_sigaction(SIGCHLD, ignore, NULL, 8); for (;;) ppoll(NULL, 0, NULL, NULL);``."""
    sigchld = 17
    sys_ppoll = 73
    sys_rt_sigaction = 134
    loop = [_mov(0, 0), _mov(1, 0), _mov(2, 0), _mov(3, 0), _mov(8, sys_ppoll), _SVC]
    loop.append(0x14000000 | (-len(loop) & 0x3FFFFFF))  # b loop
    rest = [_mov(2, 0), _mov(3, 8), _mov(8, sys_rt_sigaction), _SVC, *loop]
    address = 0x10000001 | (len(rest) + 1) << 5  # adr x1, the sigaction that follows the code
    code = [_mov(0, sigchld), address, *rest]
    return struct.pack(f"<{len(code)}I", *code)


def program(architecture: str, *, joins_namespace: bool = False) -> bytes:
    """Return the pause program as a static ELF executable. Raises ``KeyError`` for an unsupported architecture.

    With ``joins_namespace``, it first enters the namespace whose absolute path is its argument, and stops being root.
    """
    machine = _MACHINES[architecture]
    code = (_amd64() if machine == _EM_X86_64 else _arm64()) + _IGNORE
    if joins_namespace:
        code = (_amd64_join() if machine == _EM_X86_64 else _arm64_join()) + code
    size = _HEADERS + len(code)
    header = [
        b"\x7fELF" + bytes([2, 1, _EV_CURRENT]) + bytes(9),  # 64-bit, little-endian
        struct.pack("<HHI", _ET_EXEC, machine, _EV_CURRENT),
        struct.pack("<QQQI", _BASE + _HEADERS, _ELF_HEADER_SIZE, 0, 0),  # entry point, table offsets, flags
        struct.pack("<HHH", _ELF_HEADER_SIZE, _PROGRAM_HEADER_SIZE, 1),  # one program header
        struct.pack("<HHH", 64, 0, 0),  # no sections
    ]
    # One segment maps the whole file.
    segment = struct.pack("<IIQQQQQQ", _PT_LOAD, _READ_EXECUTE, 0, _BASE, _BASE, size, size, _PAGE_SIZE)
    return b"".join([*header, segment, code])
