//! A bank, for two programs of plain actors.

#[derive(Default)]
pub struct Bank(u64);

#[runtime::actor]
impl Bank {
    /// Adds money, and returns the balance.
    pub fn deposit(&mut self, amount: u64) -> u64 {
        self.0 = self.0.checked_add(amount).expect("the vault is full");
        self.0
    }
}
