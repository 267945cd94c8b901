using System.Collections.Immutable;

namespace LogCluster.Storage.Disk;

/// <summary>
/// Detects that a path no longer refers to the directory that was locked, after a mount, unmount, move or deletion. Files under that path
/// then do not belong to this process, even if their names match. Thread-safe.
/// </summary>
internal sealed class LockedDirectories
{
    private ImmutableArray<Held> _held = [];

    /// <summary>Guards a directory until the result is disposed, which also disposes the lock.</summary>
    /// <param name="processLock">An open file in the directory. It keeps the system from giving the inode to another directory.</param>
    public IDisposable Guard(string directory, IDisposable processLock)
    {
        if (PosixCalls.IdentityOf(directory) is not { } identity)
            return processLock;
        var held = new Held(this, directory, identity, processLock);
        ImmutableInterlocked.Update(ref _held, all => all.Add(held));
        return held;
    }

    /// <summary>
    /// Throws a <see cref="DeviceFault"/> if the path is in a locked directory that has been replaced. Costs one stat(2) call.
    /// </summary>
    public void Check(string path)
    {
        foreach (var held in _held)
            held.Check(path);
    }

    private sealed class Held(LockedDirectories owner, string directory, FileIdentity identity, IDisposable processLock) : IDisposable
    {
        private readonly string _prefix = directory + "/";

        public void Check(string path)
        {
            if ((path == directory || path.StartsWith(_prefix, StringComparison.Ordinal)) && PosixCalls.IdentityOf(directory) != identity)
            {
                throw new IOException(
                    $"{directory} is no longer the directory that this process locked: a volume was mounted or unmounted there, or "
                        + "the directory was moved or deleted. Start the node when the correct volume is mounted.",
                    DeviceFault.StaleCode
                );
            }
        }

        public void Dispose()
        {
            ImmutableInterlocked.Update(ref owner._held, all => all.Remove(this));
            processLock.Dispose();
        }
    }
}
