using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace LogCluster.Networking.Tcp;

/// <summary>Resolves host names with the operating system's resolver. Thread-safe.</summary>
internal static partial class SystemResolver
{
    /// <summary>The <c>getaddrinfo</c> error code for an unknown host name (EAI_NONAME).</summary>
    private const int UnknownName = -2;

    /// <summary>The process-wide DNS cache for outgoing connections.</summary>
    public static HostNames Names { get; } = new(LookUpAsync, TimeProvider.System);

    /// <summary>
    /// Resolves a host name to one or more addresses, or throws <see cref="SocketException"/>. May block for many seconds.
    /// </summary>
    public static IReadOnlyList<IPAddress> LookUp(string name)
    {
        try
        {
            var isOwn = OperatingSystem.IsLinux() && name.Equals(Dns.GetHostName(), StringComparison.OrdinalIgnoreCase);
            var found = (isOwn ? LookUpOwn(name) : Dns.GetHostAddresses(name)).Distinct().ToList();
            return found.Count > 0 ? found : throw new SocketException((int)SocketError.NoData);
        }
        catch (ArgumentException)
        {
            throw new SocketException((int)SocketError.HostNotFound);
        }
    }

    /// <summary>Resolves a name on a dedicated thread. .NET would block a thread of the pool, on which the quorum runs.</summary>
    private static Task<IReadOnlyList<string>> LookUpAsync(string name)
    {
        try
        {
            return Task.Factory.StartNew(Find, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        }
        catch (TaskSchedulerException)
        {
            // The host allows no further thread.
            return Task.Run(Find);
        }

        IReadOnlyList<string> Find() => [.. LookUp(name).Select(SocketNetwork.Spell)];
    }

    /// <summary>
    /// Resolves this machine's own name through the C library. For the machine's own name .NET adds the addresses of all interfaces. That
    /// would open a private listener to every network.
    /// </summary>
    private static unsafe IPAddress[] LookUpOwn(string name)
    {
        if (GetAddressInfo(name, service: 0, hints: 0, out var first) is not 0 and var error)
            throw new SocketException((int)(error == UnknownName ? SocketError.HostNotFound : SocketError.TryAgain));
        var found = new List<IPAddress>();
        for (var info = first; info is not null; info = info->Next)
        {
            var address = new SocketAddress(AddressFamily.Unspecified, info->AddressBytes);
            new ReadOnlySpan<byte>(info->Address, info->AddressBytes).CopyTo(address.Buffer.Span);
            found.Add(((IPEndPoint)new IPEndPoint(IPAddress.Any, 0).Create(address)).Address);
        }

        FreeAddressInfo(first);
        return [.. found];
    }

    [LibraryImport("libc", EntryPoint = "getaddrinfo", StringMarshalling = StringMarshalling.Utf8)]
    private static unsafe partial int GetAddressInfo(string name, nint service, nint hints, out AddressInfo* first);

    [LibraryImport("libc", EntryPoint = "freeaddrinfo")]
    private static unsafe partial void FreeAddressInfo(AddressInfo* first);

    /// <summary><c>struct addrinfo</c> of Linux.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private unsafe struct AddressInfo
    {
        public int Flags;
        public int Family;
        public int SocketType;
        public int Protocol;
        public int AddressBytes;
        public byte* Address;
        public byte* CanonicalName;
        public AddressInfo* Next;
    }
}
