using System.Runtime.InteropServices;

namespace LogCluster.Server.Tests;

/// <summary>
/// Checks the machine code of the native binaries for an epilogue that the runtime misreads. See docs/internals/runtime.md#native-binary.
/// </summary>
[Trait("Category", "Slow")]
public sealed class NativeCodeTests
{
    private const uint UnwindTableSegment = 0x6474E550; // PT_GNU_EH_FRAME
    private const byte FirstPop = 0x58;
    private const byte LastPop = 0x5F;
    private const byte Jump = 0xE9;
    private const int JumpBytes = 5;

    [NativeX64Fact]
    public void No_method_of_the_server_ends_with_a_tail_call_to_itself() => Assert.Empty(RecursiveTailCalls(Executables.Server));

    [NativeX64Fact]
    public void No_method_of_logctl_ends_with_a_tail_call_to_itself() => Assert.Empty(RecursiveTailCalls(Executables.Logctl));

    /// <summary>Returns the file offset of each jump that follows a pop instruction and targets the start of its own method.</summary>
    private static List<string> RecursiveTailCalls(string program)
    {
        var file = File.ReadAllBytes(program);
        var starts = MethodStarts(file);
        Assert.True(starts.Length > 10_000, $"{program} has only {starts.Length} methods.");

        var calls = new List<string>();
        foreach (var (start, end) in starts.Zip(starts.Skip(1)))
        {
            for (var at = start + 1; at + JumpBytes <= end; at++)
            {
                var endsEpilogue = file[at] == Jump && file[at - 1] is >= FirstPop and <= LastPop;
                if (endsEpilogue && (long)at + JumpBytes + BitConverter.ToInt32(file, at + 1) == start)
                    calls.Add($"0x{at:x}");
            }
        }

        return calls;
    }

    /// <summary>
    /// Returns the sorted file offsets of all methods, from the ELF section <c>.eh_frame_hdr</c> (Linux Standard Base Core, 10.6.2). It
    /// has a 12-byte header, and then two 32-bit offsets per method, of which the first locates the code relative to the section.
    /// </summary>
    private static int[] MethodStarts(byte[] file)
    {
        var segments = (int)BitConverter.ToInt64(file, 0x20); // e_phoff
        var segmentBytes = BitConverter.ToUInt16(file, 0x36); // e_phentsize
        var segment = Enumerable
            .Range(0, BitConverter.ToUInt16(file, 0x38)) // e_phnum
            .Select(index => segments + (index * segmentBytes))
            .Single(at => BitConverter.ToUInt32(file, at) == UnwindTableSegment);
        var table = (int)BitConverter.ToInt64(file, segment + 8); // p_offset
        var count = BitConverter.ToInt32(file, table + 8);
        return [.. Enumerable.Range(0, count).Select(index => table + BitConverter.ToInt32(file, table + 12 + (index * 8)))];
    }

    /// <summary>A test that is skipped unless the programs under test are native x86-64 binaries.</summary>
    [AttributeUsage(AttributeTargets.Method)]
    private sealed class NativeX64FactAttribute : FactAttribute
    {
        public NativeX64FactAttribute()
        {
            if (RuntimeInformation.ProcessArchitecture != Architecture.X64)
                Skip = "Only x86-64 is affected.";
            else if (File.Exists($"{Executables.Server}.dll") || File.Exists($"{Executables.Logctl}.dll"))
                Skip = "The native binaries are missing or out of date: run make server logctl.";
        }
    }
}
