using LogCluster.Testing.Machines;

namespace LogCluster.Testing.Tests;

public sealed class MemoryFileTests
{
    [Fact]
    public void Random_writes_and_truncations_give_the_bytes_of_a_stream()
    {
        var random = new Random(1);
        using var file = new MemoryFile(TimeProvider.System);
        using var model = new MemoryStream();
        for (var step = 0; step < 2_000; step++)
        {
            var (at, bytes) = (random.Next(30_000), new byte[random.Next(1, 10_000)]);
            random.NextBytes(bytes);
            if (step % 3 == 0)
            {
                file.SetLength(at);
                model.SetLength(at);
            }
            else
            {
                file.Write(at, bytes);
                model.Position = at;
                model.Write(bytes);
            }

            var from = random.Next(30_000);
            var count = file.Read(from, bytes);
            Assert.Equal(model.ToArray().Skip(from).Take(bytes.Length).ToArray(), bytes[..count]);
        }
    }
}
