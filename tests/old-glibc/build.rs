//! Links one of the programs statically, like the helpers of the agent.

fn main() -> std::io::Result<()> {
    static_link::program("static-sample")
}
