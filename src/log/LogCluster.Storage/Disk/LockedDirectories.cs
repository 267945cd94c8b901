using System.Collections.Immutable;

namespace LogCluster.Storage.Disk;

/// <summary>
/// Notices that a path no longer leads to the directory that was locked: somebody has mounted a volume over it, or has unmounted, moved or
/// deleted it. The files under that path are then not ours, although their names may be. Thread-safe.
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

    /// <summary>Throws a <see cref="DeviceFault"/> for a path in a directory that was swapped. Costs one stat(2).</summary>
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
