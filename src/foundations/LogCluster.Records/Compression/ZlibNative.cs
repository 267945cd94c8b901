using System.Runtime.InteropServices;

namespace LogCluster.Records.Compression;

/// <summary>The part of zlib's C interface that gzip streams need.</summary>
internal static unsafe partial class ZlibNative
{
    public const int Ok = 0;
    public const int StreamEnd = 1;
    public const int DataError = -3;
    public const int BufferError = -5;
    public const int NoFlush = 0;
    public const int Finish = 4;

    private const string FileName = "libz.so.1";

    /// <summary>The zlib version that this binding expects. zlib checks only the first digit.</summary>
    private const string InterfaceVersion = "1.2.11";

    /// <summary>A window of 32 KiB (15 bits); adding 16 selects the gzip format.</summary>
    private const int GzipWindowBits = 15 + 16;

    private const int Deflated = 8;
    private const int MemoryLevelDefault = 8;
    private const int StrategyDefault = 0;

    public static bool IsInstalled { get; } = CodecSupport.CanCall(() => InflateEnd(null));

    public static int InflateInit(ZlibStream* stream) => InflateInit2(stream, GzipWindowBits, InterfaceVersion, sizeof(ZlibStream));

    public static int DeflateInit(ZlibStream* stream, int level) =>
        DeflateInit2(stream, level, Deflated, GzipWindowBits, MemoryLevelDefault, StrategyDefault, InterfaceVersion, sizeof(ZlibStream));

    [LibraryImport(FileName, EntryPoint = "inflateInit2_", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int InflateInit2(ZlibStream* stream, int windowBits, string version, int streamSizeBytes);

    [LibraryImport(FileName, EntryPoint = "inflateReset")]
    public static partial int InflateReset(ZlibStream* stream);

    [LibraryImport(FileName, EntryPoint = "inflate")]
    public static partial int Inflate(ZlibStream* stream, int flush);

    [LibraryImport(FileName, EntryPoint = "inflateEnd")]
    public static partial int InflateEnd(ZlibStream* stream);

    [LibraryImport(FileName, EntryPoint = "deflateInit2_", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int DeflateInit2(
        ZlibStream* stream,
        int level,
        int method,
        int windowBits,
        int memoryLevel,
        int strategy,
        string version,
        int streamSizeBytes
    );

    [LibraryImport(FileName, EntryPoint = "deflateReset")]
    public static partial int DeflateReset(ZlibStream* stream);

    [LibraryImport(FileName, EntryPoint = "deflate")]
    public static partial int Deflate(ZlibStream* stream, int flush);

    [LibraryImport(FileName, EntryPoint = "deflateEnd")]
    public static partial int DeflateEnd(ZlibStream* stream);
}

/// <summary>
/// z_stream for systems where <c>unsigned long</c> has the size of a pointer (every 64-bit Unix). Must not move, as zlib keeps its address.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal unsafe struct ZlibStream
{
    public byte* NextIn;
    public uint AvailableIn;
    public nuint TotalIn;
    public byte* NextOut;
    public uint AvailableOut;
    public nuint TotalOut;
    public byte* Message;
    public void* State;
    public void* Allocate;
    public void* Free;
    public void* Opaque;
    public int DataType;
    public nuint Adler;
    public nuint Reserved;
}

/// <summary>Owns one z_stream, for inflating or for deflating, at a fixed address.</summary>
internal sealed unsafe class ZlibHandle : SafeHandle
{
    private readonly bool _inflates;

    private ZlibHandle(bool inflates)
        : base(0, ownsHandle: true)
    {
        _inflates = inflates;
        SetHandle((nint)NativeMemory.AllocZeroed((nuint)sizeof(ZlibStream)));
    }

    public override bool IsInvalid => handle == 0;

    public ZlibStream* Stream => (ZlibStream*)handle;

    public static ZlibHandle ForInflate()
    {
        var created = new ZlibHandle(inflates: true);
        Check(ZlibNative.InflateInit(created.Stream));
        return created;
    }

    public static ZlibHandle ForDeflate(int level)
    {
        var created = new ZlibHandle(inflates: false);
        Check(ZlibNative.DeflateInit(created.Stream, level));
        return created;
    }

    private static void Check(int result)
    {
        if (result != ZlibNative.Ok)
            throw new InsufficientMemoryException($"zlib could not create a context: {result}");
    }

    protected override bool ReleaseHandle()
    {
        // deflateEnd returns DataError for an unfinished stream, which is no failure.
        var result = _inflates ? ZlibNative.InflateEnd(Stream) : ZlibNative.DeflateEnd(Stream);
        NativeMemory.Free(Stream);
        return result is ZlibNative.Ok or ZlibNative.DataError;
    }
}
