using System.Runtime.InteropServices;

namespace LogCluster.Records.Compression;

/// <summary>The LZ4 frame interface (lz4frame.h) of liblz4.</summary>
internal static unsafe partial class Lz4Native
{
    /// <summary>LZ4F_VERSION, the version of the interface below.</summary>
    public const uint InterfaceVersion = 100;

    private const string FileName = "liblz4.so.1";

    public static bool IsInstalled { get; } = CodecSupport.CanCall(() => IsError(0));

    public static bool IsError(nuint code) => LZ4F_isError(code) != 0;

    [LibraryImport(FileName)]
    private static partial uint LZ4F_isError(nuint code);

    [LibraryImport(FileName, EntryPoint = "LZ4F_createDecompressionContext")]
    public static partial nuint CreateDecompressionContext(out nint context, uint version);

    [LibraryImport(FileName, EntryPoint = "LZ4F_freeDecompressionContext")]
    public static partial nuint FreeDecompressionContext(nint context);

    [LibraryImport(FileName, EntryPoint = "LZ4F_resetDecompressionContext")]
    public static partial void ResetDecompressionContext(Lz4DecompressHandle context);

    [LibraryImport(FileName, EntryPoint = "LZ4F_decompress")]
    public static partial nuint Decompress(
        Lz4DecompressHandle context,
        byte* destination,
        ref nuint destinationSize,
        byte* source,
        ref nuint sourceSize,
        void* options
    );

    [LibraryImport(FileName, EntryPoint = "LZ4F_createCompressionContext")]
    public static partial nuint CreateCompressionContext(out nint context, uint version);

    [LibraryImport(FileName, EntryPoint = "LZ4F_freeCompressionContext")]
    public static partial nuint FreeCompressionContext(nint context);

    [LibraryImport(FileName, EntryPoint = "LZ4F_compressBound")]
    public static partial nuint CompressBound(nuint sourceSize, Lz4Preferences* preferences);

    [LibraryImport(FileName, EntryPoint = "LZ4F_compressBegin")]
    public static partial nuint CompressBegin(Lz4CompressHandle context, byte* destination, nuint capacity, Lz4Preferences* preferences);

    [LibraryImport(FileName, EntryPoint = "LZ4F_compressUpdate")]
    public static partial nuint CompressUpdate(
        Lz4CompressHandle context,
        byte* destination,
        nuint capacity,
        byte* source,
        nuint sourceSize,
        void* options
    );

    [LibraryImport(FileName, EntryPoint = "LZ4F_compressEnd")]
    public static partial nuint CompressEnd(Lz4CompressHandle context, byte* destination, nuint capacity, void* options);
}

/// <summary>LZ4F_preferences_t, including the fields of its frame info.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct Lz4Preferences
{
    /// <summary>The code for the size of a block: 4 is 64 KiB, as in Kafka.</summary>
    public int BlockSizeId;

    /// <summary>Whether blocks depend on each other: 1 is independent, the only mode that Kafka reads.</summary>
    public int BlockMode;

    public int ContentChecksumFlag;
    public int FrameType;
    public ulong ContentSize;
    public uint DictionaryId;
    public int BlockChecksumFlag;

    /// <summary>The compression level: up to 2 selects the fast compressor, and 3 to 12 select high compression.</summary>
    public int CompressionLevel;

    public uint AutoFlush;
    public uint FavorDecompressionSpeed;
    public uint Reserved0;
    public uint Reserved1;
    public uint Reserved2;
}

/// <summary>Owns a context that compresses LZ4 frames.</summary>
internal sealed class Lz4CompressHandle : SafeHandle
{
    public Lz4CompressHandle()
        : base(0, ownsHandle: true)
    {
        if (Lz4Native.IsError(Lz4Native.CreateCompressionContext(out var context, Lz4Native.InterfaceVersion)))
            throw new InsufficientMemoryException("liblz4 could not create a context");
        SetHandle(context);
    }

    public override bool IsInvalid => handle == 0;

    protected override bool ReleaseHandle() => !Lz4Native.IsError(Lz4Native.FreeCompressionContext(handle));
}

/// <summary>Owns a context that decompresses LZ4 frames.</summary>
internal sealed class Lz4DecompressHandle : SafeHandle
{
    public Lz4DecompressHandle()
        : base(0, ownsHandle: true)
    {
        if (Lz4Native.IsError(Lz4Native.CreateDecompressionContext(out var context, Lz4Native.InterfaceVersion)))
            throw new InsufficientMemoryException("liblz4 could not create a context");
        SetHandle(context);
    }

    public override bool IsInvalid => handle == 0;

    protected override bool ReleaseHandle() => !Lz4Native.IsError(Lz4Native.FreeDecompressionContext(handle));
}
