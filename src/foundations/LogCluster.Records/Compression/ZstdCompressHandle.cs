using System.Runtime.InteropServices;
using ZstdSharp.Unsafe;

namespace LogCluster.Records.Compression;

/// <summary>Owns a context that compresses zstd frames.</summary>
internal sealed unsafe class ZstdCompressHandle : SafeHandle
{
    public ZstdCompressHandle()
        : base(0, ownsHandle: true)
    {
        SetHandle((nint)Methods.ZSTD_createCCtx());
        if (IsInvalid)
            throw new InsufficientMemoryException("zstd could not create a context");
    }

    public override bool IsInvalid => handle == 0;

    public ZSTD_CCtx_s* Context => (ZSTD_CCtx_s*)handle;

    protected override bool ReleaseHandle() => !Methods.ZSTD_isError(Methods.ZSTD_freeCCtx(Context));
}

/// <summary>Owns a context that decompresses zstd frames.</summary>
internal sealed unsafe class ZstdDecompressHandle : SafeHandle
{
    public ZstdDecompressHandle()
        : base(0, ownsHandle: true)
    {
        SetHandle((nint)Methods.ZSTD_createDCtx());
        if (IsInvalid)
            throw new InsufficientMemoryException("zstd could not create a context");
    }

    public override bool IsInvalid => handle == 0;

    public ZSTD_DCtx_s* Context => (ZSTD_DCtx_s*)handle;

    protected override bool ReleaseHandle() => !Methods.ZSTD_isError(Methods.ZSTD_freeDCtx(Context));
}
