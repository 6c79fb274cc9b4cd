/* skew FILE COMMAND...: runs COMMAND, and all that it starts, with a system clock that is ahead by the number of seconds
 * in FILE. To step the clock, write another number to the file. For Linux on x86-64.
 *
 * The machine's clock is not touched. A second process traces COMMAND, and after each exec redirects clock_gettime,
 * gettimeofday and time in that process's private copy of the vDSO. Unlike LD_PRELOAD, this reaches Go and static
 * programs. File times, adjtimex, absolute timers and direct system calls keep the true time. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

enum { FAILED = 125, MOST_PROCESSES = 1000, ROOM_FOR_STUB = 256, READ_EVERY_US = 20000 };

/* The code that is copied to the unused end of the vDSO. It begins with the offset in nanoseconds. */
extern const char stub[], stub_clock_gettime[], stub_gettimeofday[], stub_time[], stub_end[];
__asm__(".pushsection .rodata; .intel_syntax noprefix\n"
        "stub: .quad 0\n"
        /* Returns the true time plus the offset: seconds in rax, nanoseconds in rdx. 228 is clock_gettime. */
        "now: sub rsp, 16; push rdi; push rsi; xor edi, edi; lea rsi, [rsp+16]; mov eax, 228; syscall\n"
        "  pop rsi; pop rdi; pop rax; pop rdx; mov ecx, 1000000000; imul rax, rcx; add rax, rdx\n"
        "  add rax, [rip+stub]; xor edx, edx; div rcx; ret\n"
        /* Only CLOCK_REALTIME (0) and CLOCK_REALTIME_COARSE (5) get the offset. */
        "stub_clock_gettime: test edi, edi; jz 1f; cmp edi, 5; je 1f; mov eax, 228; syscall; ret\n"
        "1: call now; mov [rsi], rax; mov [rsi+8], rdx; xor eax, eax; ret\n"
        "stub_gettimeofday: test rdi, rdi; jz 2f; call now; mov [rdi], rax; mov eax, edx; xor edx, edx\n"
        "  mov ecx, 1000; div ecx; mov [rdi+8], rax\n"
        "2: xor eax, eax; ret\n"
        "stub_time: call now; test rdi, rdi; jz 3f; mov [rdi], rax\n"
        "3: ret\n"
        "stub_end: .att_syntax; .popsection");

struct process {
    int memory;
    long stub_address;
};

static const char *offset_file;
static long offset;
static struct process processes[MOST_PROCESSES];
static int process_count;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* Reads the offset, and gives it to all processes that still exist. Returns whether there are any. */
static bool update_offset(void) {
    pthread_mutex_lock(&lock);
    FILE *file = fopen(offset_file, "r");
    double seconds;
    if (file && fscanf(file, "%lf", &seconds) == 1) offset = seconds * 1e9;
    if (file) fclose(file);
    for (int i = process_count - 1; i >= 0; i--) {
        bool has_ended = pwrite(processes[i].memory, &offset, 8, processes[i].stub_address) != 8;
        if (has_ended) {
            close(processes[i].memory);
            processes[i] = processes[--process_count];
        }
    }
    bool are_any_left = process_count > 0;
    pthread_mutex_unlock(&lock);
    return are_any_left;
}

static void *follow_file(void *unused) {
    for (;;) {
        usleep(READ_EVERY_US);
        update_offset();
    }
    return unused;
}

static void find_vdso(pid_t pid, long *start, long *end) {
    char path[64], line[4096];
    sprintf(path, "/proc/%d/maps", pid);
    FILE *maps = fopen(path, "r");
    while (maps && fgets(line, sizeof line, maps))
        if (strstr(line, "[vdso]")) sscanf(line, "%lx-%lx", start, end);
    if (maps) fclose(maps);
}

/* Makes a function of a process's vDSO jump to a part of the stub. This process's vDSO has the same layout. */
static bool redirect(struct process process, long vdso, const char *name, const char *replacement) {
    char *function = dlsym(dlopen("linux-vdso.so.1", RTLD_LAZY | RTLD_NOLOAD), name);
    Dl_info own_vdso;
    if (!function || !dladdr(function, &own_vdso)) return false;
    long from = vdso + (function - (char *)own_vdso.dli_fbase);
    char jump[5] = {0xe9};
    int distance = process.stub_address + (replacement - stub) - (from + sizeof jump);
    memcpy(jump + 1, &distance, 4);
    return pwrite(process.memory, jump, sizeof jump, from) == sizeof jump;
}

static void give_own_clock(pid_t pid) {
    long vdso = 0, vdso_end = 0;
    find_vdso(pid, &vdso, &vdso_end);
    char path[64];
    sprintf(path, "/proc/%d/mem", pid);
    struct process process = {open(path, O_RDWR), vdso_end - ROOM_FOR_STUB};
    int size = stub_end - stub;
    bool is_patched = pwrite(process.memory, stub, size, process.stub_address) == size &&
                      redirect(process, vdso, "__vdso_clock_gettime", stub_clock_gettime) &&
                      redirect(process, vdso, "__vdso_gettimeofday", stub_gettimeofday) &&
                      redirect(process, vdso, "__vdso_time", stub_time);
    /* With the true time, a test would pass without testing anything. */
    if (!is_patched || process_count == MOST_PROCESSES) {
        kill(pid, SIGKILL);
        return;
    }
    pthread_mutex_lock(&lock);
    processes[process_count++] = process;
    pthread_mutex_unlock(&lock);
    update_offset();
}

static bool is_k6(pid_t pid) {
    char path[64], program[4096] = "";
    sprintf(path, "/proc/%d/exe", pid);
    return readlink(path, program, sizeof program - 1) > 0 && !strncmp(strrchr(program, '/'), "/k6", 3);
}

static void let_continue(pid_t pid, int status) {
    int event = status >> 16, signal = WSTOPSIG(status);
    /* k6 starts no programs, and tracing would delay the many signals of Go's scheduler. */
    if (event == PTRACE_EVENT_EXEC && is_k6(pid)) ptrace(PTRACE_DETACH, pid, 0, 0);
    /* After SIGSTOP, it stays stopped. */
    else if (event == PTRACE_EVENT_STOP && signal != SIGTRAP) ptrace(PTRACE_LISTEN, pid, 0, 0);
    else ptrace(PTRACE_CONT, pid, 0, event ? 0 : signal);
}

/* Writes to `ready` once it traces the command, and exits with the last process that the command has started. */
static void trace(pid_t command, int ready) {
    setsid();
    int events = PTRACE_O_TRACEEXEC | PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK | PTRACE_O_TRACECLONE;
    if (ptrace(PTRACE_SEIZE, command, 0, events)) err(FAILED, "ptrace");
    if (write(ready, "", 1) != 1) exit(FAILED);
    for (int descriptor = 0; descriptor < 1024; descriptor++) close(descriptor);
    pthread_t follower;
    pthread_create(&follower, NULL, follow_file, NULL);
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, __WALL)) > 0;) {
        if (!WIFSTOPPED(status)) continue;
        if (status >> 16 == PTRACE_EVENT_EXEC) give_own_clock(pid);
        let_continue(pid, status);
    }
    /* A k6 may still be running. */
    while (update_offset()) usleep(READ_EVERY_US);
    exit(0);
}

int main(int argc, char **argv) {
    if (argc < 3) errx(FAILED, "usage: skew FILE COMMAND...");
    offset_file = argv[1];
    pid_t command = getpid();
    int ready[2];
    if (pipe2(ready, O_CLOEXEC)) err(FAILED, "pipe");
    /* Yama would allow only an ancestor to trace. */
    prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY);
    /* The tracer is a grandchild, so that COMMAND keeps this process ID and has no strange child. */
    if (!fork()) {
        if (!fork()) trace(command, ready[1]);
        _exit(0);
    }
    wait(NULL);
    close(ready[1]);
    char byte;
    if (read(ready[0], &byte, 1) != 1) return FAILED;
    prctl(PR_SET_PTRACER, 0);
    execvp(argv[2], argv + 2);
    err(127, "%s", argv[2]);
}
