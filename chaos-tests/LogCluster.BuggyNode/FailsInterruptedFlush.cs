using System.Runtime.InteropServices;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Storage.Disk;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.BuggyNode;

/// <summary>Calls fsync(2) only once, so that EINTR counts as a failed flush.</summary>
internal sealed partial class FailsInterruptedFlush(IDisk disk) : DiskDecorator(disk)
{
    protected override void Flush(string path, IDiskFile file)
    {
        if (!DataFiles.IsJournal(path))
        {
            file.Flush();
            return;
        }

        using var handle = File.OpenHandle(path, share: FileShare.ReadWrite);
        if (FSync(handle) != 0)
            throw new IOException($"Could not flush {path}.", Marshal.GetLastPInvokeError());
    }

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int FSync(SafeFileHandle file);
}
